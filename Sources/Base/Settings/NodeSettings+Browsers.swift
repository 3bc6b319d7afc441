import Primitives

extension NodeSettings {
  /// The origins and host names for which plain HTTP requests are served; nil for all, and empty if none is given.
  package struct Browsers: Sendable, Equatable {
    /// `--cors`.
    package var origins: Set<String>?
    /// `--host-whitelist`; only applies without TLS.
    package var hosts: Set<String>?

    package init(origins: Set<String>?, hosts: Set<String>?) {
      self.origins = origins
      self.hosts = hosts
    }
  }
}

extension NodeSettings.Browsers {
  /// - Parameter prefix: the beginning of the settings' names.
  init(_ values: SettingValues, prefix: String = "") throws(SettingsError) {
    origins = Self.list(values, prefix + "cors")
    hosts = Self.list(values, prefix + "host-whitelist")
    for origin in (origins ?? []).sorted() { try Self.check(origin: origin, "--\(prefix)cors") }
    if let hosts, let wrong = hosts.sorted().first(where: { $0.contains("/") }) {
      throw SettingsError("--\(prefix)host-whitelist: '\(wrong)' is not a valid host name (example: tool.example)")
    }
  }

  /// As in etcd, a star in the list allows everybody.
  private static func list(_ values: SettingValues, _ name: String) -> Set<String>? {
    let items = values.all(name).flatMap { $0.split(separator: ",") }.map { item in
      String(item.drop { $0 == " " }.reversed().drop { $0 == " " }.reversed())
    }
    return items.contains("*") ? nil : Set(items)
  }

  /// Checks an origin such as `https://tool.example` or `http://tool.example:8080`, as in the Origin header.
  private static func check(origin: String, _ setting: String) throws(SettingsError) {
    if !origin.hasSuffix("/"), (try? PeerURL(origin, needsPort: false)) != nil { return }
    throw SettingsError(
      "\(setting): '\(origin)' is not a valid origin (example: https://tool.example)")
  }
}

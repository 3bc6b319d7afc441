import Primitives

extension NodeSettings.Sidecar {
  /// Where the files of a cache can be read: `--sidecar-content CACHE=FOLDER` or `CACHE=URL`.
  package enum ContentPlace: Sendable, Equatable {
    case folder(String)
    /// `path` is the part of the URL after the port, as it is written.
    case server(host: String, port: Int, path: String)

    private static let standardPort = 80

    init(_ text: String, of setting: String) throws(SettingsError) {
      let text = ListenURL.withPlainScheme(text)
      guard text.contains("://") else {
        self = .folder(text)
        return
      }
      guard text.hasPrefix("http://") else {
        throw SettingsError("\(setting): write a folder, or a URL that begins with http://")
      }
      let rest = text.dropFirst("http://".count)
      let authority = rest.prefix { $0 != "/" }
      // A port may be missing. The colons of an IPv6 address are in brackets.
      let hasPort = authority.last != "]" && authority.contains(":")
      guard !authority.contains("@"), !rest.contains("?"), !rest.contains("#"),
        let (host, port) = PeerURL.split(hasPort ? String(authority) : "\(authority):\(Self.standardPort)")
      else { throw SettingsError("\(setting): the URL must have the form http://HOST:PORT/PATH/") }
      self = .server(host: host, port: port, path: String(rest.dropFirst(authority.count)))
    }
  }

  static func contents(_ values: SettingValues) throws(SettingsError) -> [String: ContentPlace] {
    var contents: [String: ContentPlace] = [:]
    for text in values.all("sidecar-content") {
      let parts = text.split(separator: "=", maxSplits: 1)
      guard parts.count == 2 else {
        throw SettingsError("--sidecar-content '\(text)' is not of the form CACHE=FOLDER or CACHE=URL")
      }
      let place = try ContentPlace(String(parts[1]), of: "--sidecar-content '\(text)'")
      guard contents.updateValue(place, forKey: String(parts[0])) == nil else {
        throw SettingsError("--sidecar-content is given twice for \(parts[0])")
      }
    }
    return contents
  }
}

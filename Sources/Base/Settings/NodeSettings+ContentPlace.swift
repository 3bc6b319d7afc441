import Primitives

extension NodeSettings.Sidecar {
  /// What a server demands of those who read from it.
  package struct ContentAccess: Sendable, Equatable {
    package var isSecure: Bool
    /// `USER:PASSWORD`, as it is written in the URL. No message may show it.
    package var credentials: String?
    /// The CA bundle, as it is written in the URL; nil for the system's.
    package var authoritiesFile: String?

    package init(isSecure: Bool = false, credentials: String? = nil, authoritiesFile: String? = nil) {
      self.isSecure = isSecure
      self.credentials = credentials
      self.authoritiesFile = authoritiesFile
    }
  }

  /// Where the files of a cache can be read: `--sidecar-content CACHE=FOLDER` or `CACHE=URL`.
  package enum ContentPlace: Sendable, Equatable {
    case folder(String)
    /// `path` is the part of the URL after the port, as it is written.
    case server(host: String, port: Int, path: String, access: ContentAccess = ContentAccess())

    private static let standardPorts = ["http": 80, "https": 443]
    private static let authoritiesQuery = "?cacert="

    init(_ text: String, of setting: String) throws(SettingsError) {
      let schemeless = SettingsError("\(setting): write a folder, or a URL that begins with http:// or https://")
      guard let mark = text.firstRange(of: "://") else {
        // Messages show a folder, and this is a mistyped URL with a password.
        if text.prefix(while: { $0 != "/" }).contains(":"), text.contains("@") { throw schemeless }
        self = .folder(text)
        return
      }
      let scheme = text[..<mark.lowerBound].lowercased()
      guard let standardPort = Self.standardPorts[scheme] else { throw schemeless }
      var access = ContentAccess(isSecure: scheme == "https")
      var rest = text[mark.upperBound...]
      if let at = rest.prefix(while: { $0 != "/" }).lastIndex(of: "@") {
        access.credentials = String(rest[..<at])
        rest = rest[at...].dropFirst()
      }
      if let query = rest.firstRange(of: Self.authoritiesQuery), query.upperBound < rest.endIndex {
        guard access.isSecure else { throw SettingsError("\(setting): cacert is for TLS: write https://") }
        access.authoritiesFile = String(rest[query.upperBound...])
        rest = rest[..<query.lowerBound]
      }
      let authority = rest.prefix { $0 != "/" }
      guard !rest.contains("?"), !rest.contains("#"),
        let (host, port) = PeerURL.split(authority, standardPort: standardPort)
      else {
        throw SettingsError(
          "\(setting): the URL must have the form http://HOST:PORT/PATH/ or "
            + "https://USER:PASSWORD@HOST:PORT/PATH/?cacert=FILE, with %2F for a slash in the password")
      }
      self = .server(host: host, port: port, path: String(rest.dropFirst(authority.count)), access: access)
    }
  }

  static func contents(_ values: SettingValues) throws(SettingsError) -> [String: ContentPlace] {
    var contents: [String: ContentPlace] = [:]
    for text in values.all("sidecar-content") {
      let setting = "--sidecar-content '\(SettingsError.withoutCredentials(text))'"
      let parts = text.split(separator: "=", maxSplits: 1)
      // A URL without the cache's name may contain an equals sign, too.
      guard parts.count == 2, !parts[0].contains(":") else {
        throw SettingsError("\(setting) is not of the form CACHE=FOLDER or CACHE=URL")
      }
      let place = try ContentPlace(String(parts[1]), of: setting)
      guard contents.updateValue(place, forKey: String(parts[0])) == nil else {
        throw SettingsError("--sidecar-content is given twice for \(parts[0])")
      }
    }
    return contents
  }
}

extension SettingsError {
  /// The text for a message, without what may be the user and password of a URL, however wrong the URL is.
  static func withoutCredentials(_ text: String) -> String {
    guard let at = text.lastIndex(of: "@"), let colon = text[..<at].firstIndex(of: ":") else { return text }
    return text[...colon] + (text[colon...].hasPrefix("://") ? "//…" : "…") + text[at...]
  }
}

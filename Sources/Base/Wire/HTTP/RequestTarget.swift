/// The target of an HTTP/1.1 request: `/path?query`, or `http://host/path?query`, which proxies send and every server
/// must accept (RFC 9112, section 3.2.2).
struct RequestTarget {
  /// Takes precedence over the Host header.
  let host: String?
  let path: String
  let query: String

  init(_ text: String) {
    var rest = Substring(text)
    var host: String?
    for scheme in ["http://", "https://"] where text.prefix(scheme.count).lowercased() == scheme {
      rest = rest.dropFirst(scheme.count)
      let authority = rest.prefix { $0 != "/" && $0 != "?" }
      host = String(authority)
      rest = rest.dropFirst(authority.count)
    }
    let (path, query) = splitTarget(String(rest))
    self.host = host
    self.path = path.isEmpty ? "/" : path
    self.query = query
  }
}

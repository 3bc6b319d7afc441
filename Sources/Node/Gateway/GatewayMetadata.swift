import Wire

/// Converts headers of an HTTP request to the metadata of its call.
enum GatewayMetadata {
  private static let prefix = "grpc-metadata-"
  private static let scheme = "Bearer "

  /// Passes `Grpc-Metadata-NAME` on as NAME, and the token from `Authorization`. The token's scheme is optional,
  /// because etcd's clients omit it.
  static func metadata(of request: HTTPRequest) -> [String: String] {
    var metadata: [String: String] = [:]
    for (name, value) in request.headers {
      let name = name.lowercased()
      guard name.hasPrefix(prefix), name.utf8.count > prefix.utf8.count else { continue }
      let key = String(name.dropFirst(prefix.count))
      if metadata[key] == nil { metadata[key] = value }
    }
    if metadata["token"] == nil, let token = request.header("authorization"), !token.isEmpty {
      metadata["token"] = token.hasPrefix(scheme) ? String(token.dropFirst(scheme.count)) : token
    }
    return metadata
  }

  /// Parses "Bearer, TOKEN".
  static func token(ofSubprotocol text: String?) -> String? {
    guard let text, text.hasPrefix("Bearer,") else { return nil }
    let token = text.dropFirst("Bearer,".count).drop { $0 == " " }
    return token.isEmpty ? nil : String(token)
  }
}

import NIOCore
import PKI
import Primitives
import TextFormats
import Wire

/// Serves the page for people at `/`. It contains no data: its script asks the API, by the same rules as everyone.
package enum StatusPage {
  private static let entityTag = "\"\(Base64.text(of: Bytes(SHA256.digest(of: Array(html.utf8)))))\""

  private static let headers: [(name: String, value: String)] = [
    ("content-security-policy", contentSecurityPolicy), ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"), ("etag", entityTag), ("cache-control", "no-cache"),
  ]

  /// Allows the page's own script and style, by their hashes, and requests to this server; nothing else.
  private static let contentSecurityPolicy = [
    "default-src 'none'", "script-src \(hash(of: "script"))", "style-src \(hash(of: "style"))", "connect-src 'self'",
    "img-src data:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
    "require-trusted-types-for 'script'", "trusted-types 'none'",
  ].joined(separator: "; ")

  /// Returns the same routes and the page.
  package static func added(to router: HTTPRouter) -> HTTPRouter {
    var router = router
    router.on("GET", "/") { request, responder in responder.respond(answer(to: request)) }
    return router
  }

  private static func answer(to request: HTTPRequest) -> HTTPResponse {
    let isKnown = request.header("if-none-match") == entityTag
    var response = HTTPResponse(
      status: isKnown ? 304 : 200, contentType: "text/html; charset=utf-8",
      body: isKnown ? ByteBuffer() : ByteBuffer(string: html))
    response.headers += headers
    return response
  }

  /// The hash of the only element with this tag, as the policy names it.
  private static func hash(of tag: String) -> String {
    let page = html.utf8
    guard let start = page.firstRange(of: "<\(tag)>".utf8)?.upperBound,
      let end = page[start...].firstRange(of: "</\(tag)>".utf8)?.lowerBound
    else { preconditionFailure("the page has no \(tag)") }
    return "'sha256-\(Base64.padded(Bytes(SHA256.digest(of: Array(page[start..<end])))))'"
  }
}

import NIOCore
import Wire

/// Refuses compressed requests. Their bytes would pass for lines of a log or for keys, and the uses in them would be lost.
package enum PlainBodies {
  private static let compressions = ["gzip", "x-gzip", "deflate", "br", "zstd", "compress", "snappy", "lz4"]

  package static func guarding(_ router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      guard request.body.readableBytes > 0, let encoding = request.header("content-encoding"), isCompression(encoding)
      else { return handler(request, responder) }
      responder.respond(
        .problem(415, "the body has Content-Encoding: \(encoding): turn off the sender's compression", field: "body"))
    }
  }

  private static func isCompression(_ encoding: String) -> Bool {
    encoding.lowercased().split { $0 == "," || $0 == " " }.contains { compressions.contains(String($0)) }
  }
}

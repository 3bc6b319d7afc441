import Hummingbird
import NIOCore
import NIOHTTPTypes

/// Answers `Expect: 100-continue`. Hummingbird does not, so curl would wait a second before each large upload.
struct UploadContext: RequestContext {
  var coreContext: CoreRequestContextStorage
  private let channel: any Channel

  init(source: Source) {
    coreContext = CoreRequestContextStorage(source: source)
    channel = source.channel
  }

  func askForBody(of request: Request) async throws {
    guard request.headers[.expect]?.lowercased() == "100-continue" else { return }
    try await channel.writeAndFlush(HTTPResponsePart.head(HTTPResponse(status: .continue)))
  }
}

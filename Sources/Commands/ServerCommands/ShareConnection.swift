import CacheSidecar
import LeaseholdServiceSupport
import LeaseholdSettings
import NIOCore
import Primitives
import SidecarCore
import SidecarServer
import Wire

/// Passes requests on to the sidecar of another share. This sidecar shows its own certificate and token there: all
/// sidecars of a cache let in the same clients. Connections stay open for the next requests.
final class ShareConnection: Sendable {
  private static let connectSeconds: Int64 = 2
  private static let answerSeconds: Int64 = 30
  private static let maxConnections = 32

  private let link: ShareAddress
  private let access: NodeSettings.Sidecar.Access
  private let client: WebClient

  /// Throws an error that names a wrong file.
  static func links(_ addresses: [ShareAddress], _ access: NodeSettings.Sidecar.Access) throws -> [ShareLink] {
    try addresses.map { address in
      let connection = try ShareConnection(address, access)
      return ShareLink(share: address.share, address: address.address) { await connection.answer(to: $0) }
    }
  }

  private init(_ link: ShareAddress, _ access: NodeSettings.Sidecar.Access) throws {
    self.link = link
    self.access = access
    client = try Self.client(link, access)
  }

  private static func client(_ link: ShareAddress, _ access: NodeSettings.Sidecar.Access) throws -> WebClient {
    let server: WebClient.Server =
      switch link.api {
      case .tcp(let host, let port): .tcp(host: host, port: port)
      case .unix(let path): .unix(path: path)
      }
    var limits = WebClient.Limits()
    limits.connectTimeout = .seconds(connectSeconds)
    limits.answerTimeout = .seconds(answerSeconds)
    limits.maxConnections = maxConnections
    let files = ClientTLSFiles.Choices(
      authoritiesFile: access.trustedCAFile, certificateFile: access.certificateFile, keyFile: access.keyFile)
    return WebClient(server, tls: link.isSecure ? try ClientTLSFiles(loading: files) : nil, limits: limits)
  }

  /// Every request may be repeated: a hit, a registration, a deletion and a pin have the same effect twice.
  private func answer(to request: HTTPRequest) async -> HTTPResponse {
    do {
      let target = request.query.isEmpty ? request.path : "\(request.path)?\(request.query)"
      let token = try token().map { [(name: "authorization", value: "Bearer \($0)")] } ?? []
      let answer = try await client.send(
        request.method, target, headers: request.headers + token, body: request.body, isIdempotent: true)
      // With a role, 403 is about the caller.
      guard answer.status != 401, answer.status != 403 || request.role != nil else {
        return failure(502, "refuses requests from this sidecar: \(String(buffer: answer.body).prefix(500).trimmed)")
      }
      var response = HTTPResponse(
        status: answer.status, contentType: answer.header("content-type") ?? "", body: answer.body)
      if answer.body.readableBytes == 0 { response.headers = [] }
      return response
    } catch {
      return failure(503, "cannot be asked, so try again: \(error)")
    }
  }

  private func failure(_ status: Int, _ what: String) -> HTTPResponse {
    .problem(status, "the sidecar at \(link.address), which has the share \(link.share.text) of the keys, \(what)")
  }

  private func token() throws -> String? {
    guard case .tcp = link.api else { return nil }
    return try access.tokenFile.map { path throws(BearerTokens.Failure) in try BearerTokens.first(in: path) }
  }
}

import ArgumentParser
import CacheSidecar
import CommandSupport
import FoundationEssentials
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import PKI
import SidecarServer
import TextFormats
import Wire

/// Serves the sidecar's page on the loopback. Browsers do not open Unix sockets, and know no token files.
package struct OpenCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "open",
    abstract: "Serve a web page that shows what expires when.",
    discussion: """
      The command runs until it is interrupted. The address contains a secret token, because other users of this \
      machine can also connect to the port.
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "Show only this cache (default: all folders that you watch).")
  var cache: String?
  @Option(help: "The port on 127.0.0.1 (0: any free port).")
  var port = 0

  private static let stopGrace = TimeAmount.seconds(1)

  package init() {}

  package func validate() throws {
    if !(0...65_535).contains(port) { throw ValidationError("--port must be from 0 to 65535") }
  }

  package func run() async throws {
    let showsAll = (try? CacheOptions.name(cache)) == nil
    let watches = showsAll ? connection.chosenWatches(for: nil) : []
    let several = watches.count > 1 ? try WatchGroup(watches, connection) : nil
    let client = try connection.connect(for: several == nil ? cache : watches[0].cache)
    _ = try await client.succeed(.GET, "/v1/caches")
    let termination = await Termination.listen()
    let token = [UInt64.random(in: 0...UInt64.max), UInt64.random(in: 0...UInt64.max)]
      .map { String($0, radix: 36) }.joined()
    let server = WireServer(
      group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "open") { _ in SwiftLogNoOpLogHandler() })
    let services = WireServices(
      http: StatusPage.added(to: PageRelay(client: client, watches: several, token: token, connection).router),
      access: HTTPAccess(pages: PageRule()))
    let listener: WireServer.Listener
    do { listener = try await server.listen(host: "127.0.0.1", port: port, services: services) } catch {
      throw CommandFailure("\(error)", code: .unavailable)
    }
    print("http://127.0.0.1:\(listener.port ?? port)/#token=\(token)")
    Console.flush()
    await termination.signalled()
    await server.stop(grace: Self.stopGrace)
  }
}

/// Passes the page's questions on to the sidecar, with the command's own credentials. It passes only requests that read,
/// and decisions on confirmations.
private struct PageRelay: Sendable {
  private let client: SidecarClient
  /// Takes the place of `client`.
  private let watches: WatchGroup?
  private let tokenDigest: [UInt8]
  /// Where the commands that the page shows reach the sidecar.
  private let address: String
  /// The flags that these commands need too, as a URL's query has them.
  private let credentials: String

  init(client: SidecarClient, watches: WatchGroup?, token: String, _ options: APIOptions) {
    self.watches = watches
    self.client = client
    let files = [
      ("cacert", options.cacert), ("cert", options.cert), ("key", options.key), ("token-file", options.tokenFile),
    ]
    credentials = files.compactMap { flag, path in
      path.map { "\(flag)=\(PercentEncoding.encoded(FileAccess.absolute($0).utf8))" }
    }.joined(separator: "&")
    tokenDigest = SHA256.digest(of: Array(token.utf8))
    address =
      switch client.server {
      case .unix(let path):
        "unix:" + (path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path)
      case .tcp: client.shown
      }
  }

  var router: HTTPRouter {
    var router = HTTPRouter()
    for prefix in ["/v1/caches", "/v1/confirmations/"] { router.onPrefix("GET", prefix, relay) }
    for name in ["deliveries", "findings", "store", "confirmations", "pipelines", "locks", "services"] {
      router.on("GET", "/v1/\(name)", relay)
    }
    router.onPrefix("POST", "/v1/confirmations/", relay)
    return router
  }

  private func relay(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard isAdmitted(request) else {
      return responder.respond(
        .problem(
          403, "open the whole address that leasehold open has printed, including the part after #",
          field: "authorization"))
    }
    let target = request.query.isEmpty ? request.path : "\(request.path)?\(request.query)"
    let promise = responder.eventLoop.makePromise(of: HTTPResponse.self)
    promise.completeWithTask { await answer(to: request, at: target) }
    promise.futureResult.assumeIsolated().whenSuccess { responder.respond($0) }
  }

  /// Compares digests, so that the time does not tell how much of a token is right.
  private func isAdmitted(_ request: HTTPRequest) -> Bool {
    let given = request.header("authorization") ?? ""
    return given.hasPrefix("Bearer ") && SHA256.digest(of: Array(given.utf8.dropFirst("Bearer ".count))) == tokenDigest
  }

  private func passOn(_ request: HTTPRequest, to target: String) async throws -> SidecarClient.Answer {
    if request.method == "POST" {
      return try await client.send(.POST, target, body: Array(request.body.readableBytesView))
    }
    if let watches { return try await watches.get(target) }
    return try await client.send(.GET, target)
  }

  private func answer(to request: HTTPRequest, at target: String) async -> HTTPResponse {
    var response: HTTPResponse
    do {
      let answer = try await passOn(request, to: target)
      // Otherwise the page would ask for a token, but the sidecar does not accept the command's.
      response = .json(answer.body.utf8, status: answer.status == 401 ? 502 : answer.status)
    } catch {
      response = .problem(502, "\(error)")
    }
    // Commands find a watch by its cache's name, but curl needs the socket of the cache that the page shows.
    let address = watches == nil ? address : watches?.address(for: target)
    guard let address else { return response }
    response.headers.append(("leasehold-api", address.percentEncodedPath))
    response.headers.append(("leasehold-flags", credentials))
    return response
  }
}

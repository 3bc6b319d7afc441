import ArgumentParser
import CacheSidecar
import CommandSupport
import Glibc
import LeaseholdAdapters
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOPosix
import ServerMetrics
import Wire

package struct ReapiCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "reapi",
    abstract: "Report the hits of a gRPC cache, as a proxy.",
    discussion: """
      It is for Bazel, Buck2 and Pants. \
      The proxy forwards every call to --upstream, and answers none itself. It reports to the sidecar the entries \
      that clients find in the cache or upload to it. GET /metrics on the same port shows how many reports were \
      lost.
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "The cache's name (default: $LEASEHOLD_CACHE).")
  var cache: String?
  @Option(
    help: ArgumentHelp("The gRPC cache: grpc://host:port, grpcs://host:port with TLS, or unix:/path.", valueName: "url")
  )
  var upstream: String
  @Option(help: ArgumentHelp("Where clients connect: host:port or unix:/path.", valueName: "address"))
  var listen = "127.0.0.1:8980"
  @OptionGroup var clientTLS: ReapiListenerOptions
  @OptionGroup var upstreamAccess: ReapiUpstreamOptions
  @Flag(
    help: """
      Use this if the server stores action results among its blobs, as buildgrid does. The results are then \
      deleted like blobs.
      """)
  var resultsInCas = false

  /// How long open calls may go on at a stop.
  private static let stopGrace = TimeAmount.seconds(10)

  package init() {}

  package func run() async throws {
    Console.warnOfUnreadVariables()
    signal(SIGPIPE, SIG_IGN)
    let log = try ServiceLog(.info, NodeSettings.Logging(outputs: [.standardError], format: .console))
    let logger = log.logger
    let name = try CacheOptions.name(cache)
    let server = try upstreamAccess.server(upstream, logger: logger)
    let client = try connection.connect(for: name)
    let send = UseReporter.sender(cache: name) { client }
    try await Self.check(send, logger)
    let reporter = CallReader(
      reporter: UseReporter(logger: logger, send: send), server: server, resultsAreBlobs: resultsInCas, logger: logger)
    let termination = await Termination.listen()
    try await ServiceReporter.report(logger: logger) { status in
      let reporting = Task { await reporter.run() }
      let tls = try clientTLS.material(logger: logger)
      let followed = (tls?.followed ?? []) + (server.tls.map { [$0.followed] } ?? [])
      let following = Task { await TLSReload(following: followed, logger: logger).run() }
      let listener = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: logger)
      defer { following.cancel() }
      do {
        try await open(listener, Self.services(server, reporter, logger: logger), tls)
        logger.info("ready", metadata: ["cache": "\(name)", "listen": "\(listen)", "upstream": "\(upstream)"])
        status.note(.serving("passes \(listen) on to \(upstream)"))
        await termination.signalled()
        logger.info("stopping")
        status.stop()
        await listener.stop(grace: Self.stopGrace)
      } catch {
        reporting.cancel()
        throw error
      }
      await reporter.finish()
      // Its end is not awaited: a listing that the gRPC cache does not send would hold it up for a minute.
      reporting.cancel()
    }
  }

  private func open(_ listener: WireServer, _ services: WireServices, _ tls: TLSMaterial?) async throws {
    do {
      switch try ReapiUpstreamOptions.address(listen, option: "listen") {
      case .tcp(let host, let port):
        try await listener.listen(host: host, port: port, services: services, tls: tls?.settings)
      case .unix(let path): try await listener.listenUnix(path: path, services: services)
      }
    } catch let error as WireError {
      throw CommandFailure("\(error)", code: .unavailable)
    }
  }

  /// Throws if the sidecar has no such cache. If it does not answer, calls are passed on without it.
  private static func check(_ send: UseReporter.Send, _ logger: Logger) async throws {
    let answer: UseReporter.Answer
    do { answer = try await send("GET", "", []) } catch { answer = (503, "", "\(error)") }
    if [400, 404, 414].contains(answer.status) { throw CommandFailure(answer.problem, code: .unknown) }
    guard answer.status >= 400 else { return }
    logger.warning(
      "the sidecar does not answer; builds continue, and reports are queued", metadata: ["reason": "\(answer.problem)"])
  }

  private static func services(_ server: RemoteCacheServer, _ reporter: CallReader, logger: Logger) -> WireServices {
    var limits = WireLimits()
    limits.maxConnections = DescriptorLimit.connections / 2  // Each has one to the server.
    limits.maxHeaderBytes = 64 * 1024
    // How often a client may ask whether the server is alive is up to the server.
    limits.keepaliveMinimum = .zero
    var http = HTTPRouter()
    http.on("GET", "/metrics") { _, responder in
      responder.respond(
        HTTPResponse(status: 200, contentType: MetricsText.contentType, body: ByteBuffer(string: reporter.metrics())))
    }
    let relay = server.relay(logger: logger) { path, headers in
      CallWitness(path: path, headers: headers) { reporter.take($0) }
    }
    return WireServices(relay: relay, http: http, limits: limits)
  }
}

/// TLS of the port for clients. The names are those of `leasehold node`.
struct ReapiListenerOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Certificate (PEM) for the port that clients connect to. Setting it enables TLS.", valueName: "file"))
  var certFile: String?
  @Option(help: ArgumentHelp("Private key (PEM) of the certificate in --cert-file.", valueName: "file"))
  var keyFile: String?
  @Option(
    help: ArgumentHelp(
      "CA bundle (PEM) that clients' certificates must chain to. If it is set, clients must present a certificate.",
      valueName: "file"))
  var trustedCaFile: String?

  func validate() throws {
    if (certFile == nil) != (keyFile == nil) {
      throw ValidationError("--cert-file and --key-file must be given together")
    }
    if trustedCaFile != nil, certFile == nil {
      throw ValidationError("--trusted-ca-file needs --cert-file and --key-file")
    }
  }

  func material(logger: Logger) throws -> TLSMaterial? {
    guard let certFile, let keyFile else { return nil }
    return try TLSMaterial(
      certificate: certFile, key: keyFile, selfSigned: nil, purpose: .server,
      trust: .init(authorities: trustedCaFile, revocations: nil, check: .strict), choices: .standard, logger: logger
    ) { trust in
      guard let trust else { return .ignored }
      return .required { question in
        ClientTLS.judge(question, trust.current, []).map { PeerIdentity(commonName: $0.commonName) }
      }
    }
  }
}

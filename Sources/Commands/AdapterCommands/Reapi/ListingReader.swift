import AdapterCore
import Logging
import NIOCore
import NIOPosix
import Primitives
import Wire

/// Reads blobs that list others from the gRPC cache, one at a time, over a connection of its own.
final class ListingReader: Sendable {
  struct Failure: Error, CustomStringConvertible {
    var description: String
  }

  private static let readPath = "/google.bytestream.ByteStream/Read"
  private static let maxListingBytes: Int64 = 64 << 20
  private static let timeout = TimeAmount.seconds(60)
  /// Longer than a call takes: servers end connections on which PINGs come often.
  private static let silence = TimeAmount.minutes(6)

  private static var limits: GRPCClientLimits {
    var limits = GRPCClientLimits()
    limits.keepaliveInterval = silence
    limits.answerPatience = silence
    return limits
  }

  private let server: RemoteCacheServer
  private let dialer: GRPCDialer
  private let eventLoop: any EventLoop
  /// The open connection.
  private let line: NIOLoopBoundBox<GRPCClientConnection?>

  init(_ server: RemoteCacheServer, logger: Logger) {
    self.server = server
    dialer = GRPCDialer(timeout: RemoteCacheServer.dialTimeout, logger: logger)
    eventLoop = MultiThreadedEventLoopGroup.singleton.next()
    line = NIOLoopBoundBox.makeEmptyBox(valueType: GRPCClientConnection.self, eventLoop: eventLoop)
  }

  /// `headers` are those of the client whose call has named the listing.
  func read(_ listing: RemoteCacheReader.Listing, headers: WitnessedCall.Headers) async throws -> [UInt8] {
    guard listing.digest.sizeBytes <= Self.maxListingBytes else {
      throw Failure(description: "it has \(listing.digest.sizeBytes) bytes; at most \(Self.maxListingBytes) are read")
    }
    let promise = eventLoop.makePromise(of: [UInt8].self)
    eventLoop.execute { self.begin(ListingCall(listing, self.server.headers(like: headers), promise)) }
    return try await promise.futureResult.get()
  }

  private func begin(_ call: ListingCall) {
    if let connection = line.value, connection.isUsable { return start(call, on: connection) }
    var connection: GRPCClientConnection?
    let fresh = GRPCClientConnection(
      limits: Self.limits, scheme: server.tls == nil ? "http" : "https", authority: server.authority
    ) { change in
      switch change {
      case .ready: if let connection { self.start(call, on: connection) }
      case .draining: break
      case .closed(let reason):
        connection = nil
        // Does nothing if the call has begun: then it knows its own end.
        call.fail("no connection to the gRPC cache: \(reason)", unlessBegun: true)
      }
    }
    connection = fresh
    line.value = fresh
    dialer.dial(server.target, server.tls?.settings, for: fresh, on: eventLoop)
  }

  private func start(_ listing: ListingCall, on connection: GRPCClientConnection) {
    listing.hasBegun = true
    let call = connection.start(Self.readPath, metadata: listing.headers, receiver: listing)
    call.send(ByteBuffer(bytes: listing.request))
    call.finishSending()
    let timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Self.timeout) {
      call.cancel()
      listing.fail("the gRPC cache has not sent it within \(Self.timeout.nanoseconds / 1_000_000_000) s")
    }
    listing.timer = timer
  }
}

/// One blob that is being read. Lives on the connection's event loop.
private final class ListingCall: GRPCCallReceiver, @unchecked Sendable {
  let request: [UInt8]
  let headers: WitnessedCall.Headers
  var hasBegun = false
  var timer: Scheduled<Void>?
  private let sizeBytes: Int
  private var bytes: [UInt8] = []
  private var promise: EventLoopPromise<[UInt8]>?
  private var problem: String?

  init(_ listing: RemoteCacheReader.Listing, _ headers: WitnessedCall.Headers, _ promise: EventLoopPromise<[UInt8]>) {
    self.headers = headers
    request = BlobResource.readRequest(listing.digest, instance: listing.instance, function: listing.function)
    sizeBytes = Int(listing.digest.sizeBytes)
    self.promise = promise
  }

  func received(_ message: ByteBuffer) {
    do throws(DecodingFailure) {
      bytes += try BlobResource.data(inAnswer: Array(message.readableBytesView))
    } catch {
      problem = "\(error)"
    }
  }

  func ended(_ end: GRPCCallEnd) {
    guard end.status.code == .ok else { return fail("\(end.status.code.name): \(end.status.message)") }
    if let problem { return fail(problem) }
    guard bytes.count == sizeBytes else { return fail("it has \(bytes.count) bytes instead of \(sizeBytes)") }
    timer?.cancel()
    promise?.succeed(bytes)
    promise = nil
  }

  func fail(_ reason: String, unlessBegun: Bool = false) {
    if unlessBegun, hasBegun { return }
    timer?.cancel()
    promise?.fail(ListingReader.Failure(description: reason))
    promise = nil
  }
}

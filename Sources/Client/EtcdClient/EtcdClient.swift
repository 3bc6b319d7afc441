import EtcdAPI
import Logging
import NIOCore
import NIOPosix
import SwiftProtobuf
import Synchronization

/// A client of an etcd v3 cluster: etcd 3.4 and later, Leasehold, and other servers with etcd's API.
///
/// It connects on first use and keeps a single connection to one member, which all calls share. Calls are repeated only
/// when that is safe. If it is not known whether a write was applied, the call fails with an error that says so: see
/// `EtcdClientConfiguration.RetryPolicy` and `EtcdError`. Every call has a timeout and ends when its task is cancelled.
///
/// The client ends with `close`, with `run`, or when it and all objects made from it are released.
public final class EtcdClient: Sendable {
  let configuration: EtcdClientConfiguration
  private let eventLoop: any EventLoop
  private let core: NIOLoopBoundBox<ClientCore>
  private let lastWatch = Atomic<Int>(0)

  /// - Throws: `EtcdError.configuration` for a configuration that cannot work: no endpoints, a certificate without its
  ///   key, or timeouts that are not positive. Files are read when the client connects.
  public init(
    _ configuration: EtcdClientConfiguration,
    eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton,
    logger: Logger = Logger(label: "etcd-client", factory: { _ in SwiftLogNoOpLogHandler() })
  ) throws(EtcdError) {
    try configuration.check()
    self.configuration = configuration
    eventLoop = eventLoopGroup.next()
    core = NIOLoopBoundBox.makeBoxSendingValue(
      ClientCore(configuration, eventLoop: eventLoop, logger: logger), eventLoop: eventLoop)
  }

  deinit {
    let core = core
    eventLoop.execute { core.value.close {} }
  }

  /// Runs until the task is cancelled, then closes the client. Made for a service group or a task group; calls also
  /// work without it.
  public func run() async throws {
    let (ends, end) = AsyncStream.makeStream(of: Void.self)
    await withTaskCancellationHandler {
      for await _ in ends {}
    } onCancel: {
      end.finish()
    }
    await close()
  }

  /// Closes the connections. Calls, watches and kept leases end with `EtcdError.closed`. Leases are not revoked.
  public func close() async {
    await withCheckedContinuation { continuation in
      withCore { core in core.close { continuation.resume() } }
    }
  }

  /// Drops the current connection and dials again at once. For callers that learn earlier than the client that the
  /// server is gone. Calls in progress end as if the connection had broken; watches and kept leases continue.
  /// - Parameters:
  ///   - age: only an established connection at least this old is dropped; nil keeps it.
  ///   - dialAge: only a connection attempt at least this old is dropped.
  public func reconnect(ifOlderThan age: Duration? = .seconds(1), dialsOlderThan dialAge: Duration = .seconds(1)) {
    let (age, dialAge) = (age.map { TimeAmount($0) }, TimeAmount(dialAge))
    withCore { core in core.reconnect(ifOlderThan: age, dialsOlderThan: dialAge) }
  }

  /// Runs `body` with a new client, and closes the client when `body` returns or throws.
  @discardableResult
  public static func withClient<Result>(
    _ configuration: EtcdClientConfiguration, _ body: (EtcdClient) async throws -> Result
  ) async throws -> Result {
    let client = try EtcdClient(configuration)
    do {
      let result = try await body(client)
      await client.close()
      return result
    } catch {
      await client.close()
      throw error
    }
  }

  func withCore(_ body: @escaping @Sendable (ClientCore) -> Void) {
    let core = core
    eventLoop.execute { body(core.value) }
  }

  func nextWatchKey() -> WatchKey { lastWatch.add(1, ordering: .relaxed).newValue }

  // MARK: Unary calls

  func call<Request: Message, Answer: Message>(
    _ method: UnaryMethod, _ request: Request, timeout: Duration?
  ) async throws(EtcdError) -> Answer {
    let bytes = try await perform(method, request.wireBuffer, timeout: timeout)
    do {
      return try Answer(wire: bytes)
    } catch {
      throw .badAnswer("\(Answer.protoMessageName): \(error)")
    }
  }

  /// Sends an encoded request, and returns the encoded answer.
  package func perform(
    _ method: UnaryMethod, _ message: ByteBuffer, timeout: Duration?
  ) async throws(EtcdError) -> ByteBuffer {
    let ticket = CallTicket()
    let deadline = eventLoop.now + TimeAmount(timeout ?? configuration.requestTimeout)
    let result: Result<ByteBuffer, EtcdError> = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        withCore { core in
          core.begin(ticket, method, message, deadline: deadline) { continuation.resume(returning: $0) }
        }
      }
    } onCancel: {
      ticket.cancel()
      withCore { core in core.cancel(ticket) }
    }
    return try result.get()
  }
}

/// Identifies a call on the event loop. Also carries a cancellation that arrives before the call does.
final class CallTicket: Sendable {
  private let flag = Atomic<Bool>(false)

  var isCancelled: Bool { flag.load(ordering: .acquiring) }
  func cancel() { flag.store(true, ordering: .releasing) }
}

extension EtcdClientConfiguration {
  func check() throws(EtcdError) {
    guard !endpoints.isEmpty else { throw .configuration("no endpoints") }
    guard (tls.certificateFile == nil) == (tls.keyFile == nil) else {
      throw .configuration("a certificate and its key must be given together")
    }
    for (name, time) in [
      ("dialTimeout", dialTimeout), ("requestTimeout", requestTimeout), ("keepaliveInterval", keepaliveInterval),
      ("keepaliveTimeout", keepaliveTimeout), ("retry.firstPause", retry.firstPause),
      ("retry.maxPause", retry.maxPause),
    ] where time <= .zero {
      throw .configuration("\(name) must be positive")
    }
    guard retry.maxAttempts > 0 else { throw .configuration("retry.maxAttempts must be positive") }
    guard maxResponseBytes > 0 else { throw .configuration("maxResponseBytes must be positive") }
  }
}

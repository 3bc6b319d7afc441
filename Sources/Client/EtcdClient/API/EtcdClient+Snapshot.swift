import EtcdAPI
import NIOCore
import Wire

extension EtcdClient {
  /// Downloads the state of the connected member, followed by its SHA-256. The request's timeout applies to the wait
  /// for a connection. A download that breaks off is not repeated.
  /// - Parameter write: takes each piece on the client's event loop. While it runs, the member's further pieces wait.
  package func downloadSnapshot(_ write: @escaping @Sendable ([UInt8]) throws -> Void) async throws {
    try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
      withCore { core in SnapshotCall(core, write) { done.resume(with: $0) }.begin() }
    }
  }
}

/// One call of Maintenance/Snapshot. Bound to the client's event loop.
private final class SnapshotCall: LinkUser, GRPCCallReceiver {
  private enum State {
    case waiting(timeout: Scheduled<Void>)
    case open(GRPCClientCall?)
    case over
  }

  private let core: ClientCore
  private let write: ([UInt8]) throws -> Void
  private let completion: (Result<Void, any Error>) -> Void
  private var state = State.over

  init(
    _ core: ClientCore, _ write: @escaping ([UInt8]) throws -> Void,
    completion: @escaping (Result<Void, any Error>) -> Void
  ) {
    self.core = core
    self.write = write
    self.completion = completion
  }

  func begin() {
    let timeout = core.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(core.configuration.requestTimeout)) {
      guard case .waiting = self.state else { return }
      self.core.retire(self)
      self.finish(.failure(EtcdError.unreachable(self.core.lastFailure ?? "no member has answered in time")))
    }
    state = .waiting(timeout: timeout)
    core.whenUp(self)
  }

  func linkUp(_ connection: GRPCClientConnection, token: String?) {
    guard case .waiting(let timeout) = state else { return }
    timeout.cancel()
    state = .open(nil)
    // A backup is most needed when the cluster has lost its quorum.
    let metadata = core.metadata(token: token, needsLeader: false)
    let call = connection.start("/etcdserverpb.Maintenance/Snapshot", metadata: metadata, receiver: self)
    // A connection that accepts no calls has called `ended` already.
    guard case .open = state else { return }
    state = .open(call)
    call.send(EtcdSnapshotRequest().wireBuffer)
    call.finishSending()
  }

  func linkFailed(_ error: EtcdError) { finish(.failure(error)) }

  func received(_ message: ByteBuffer) {
    guard case .open(let call) = state else { return }
    do {
      try write(Array(try EtcdSnapshotResponse(wire: message).blob))
    } catch {
      finish(.failure(error))
      call?.cancel()
    }
  }

  func ended(_ end: GRPCCallEnd) {
    switch Verdict.of(end, .repeatable, hasCredentials: false) {
    case .succeeded: finish(.success(()))
    case .failed(let error): finish(.failure(error))
    case .again(let reason), .againWithNewToken(let reason): finish(.failure(EtcdError.unreachable(reason)))
    }
  }

  private func finish(_ result: Result<Void, any Error>) {
    if case .over = state { return }
    if case .waiting(let timeout) = state { timeout.cancel() }
    state = .over
    completion(result)
  }
}

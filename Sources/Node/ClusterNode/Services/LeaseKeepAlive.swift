import EtcdCoding
import NIOCore
import Primitives
import StateMachine
import Synchronization
import Wire

/// Collects the keepalives of one event loop. All that arrive in one turn, from any stream, become one command.
///
/// Bound to its event loop.
final class LeaseRenewalBatch<Node: NodeHandle>: @unchecked Sendable {
  /// Maximum number of leases that one command renews.
  private static var maxLeases: Int { 65_536 }

  private let context: ServiceContext<Node>
  private let eventLoop: any EventLoop
  private var waiting: [(id: LeaseID, stream: LeaseKeepAliveStream<Node>)] = []
  /// The oldest auth revision under which a waiting lease was authorized; nil while authentication is disabled.
  private var judgedUnder: UInt64?

  init(_ context: ServiceContext<Node>, on eventLoop: any EventLoop) {
    self.context = context
    self.eventLoop = eventLoop
  }

  /// - Parameter judgedUnder: the auth revision under which the stream's caller may renew the lease; nil while
  ///   authentication is disabled.
  func add(_ id: LeaseID, from stream: LeaseKeepAliveStream<Node>, judgedUnder revision: UInt64?) {
    waiting.append((id, stream))
    if let revision { judgedUnder = min(judgedUnder ?? revision, revision) }
    if waiting.count == 1 {
      // Runs after all input of this turn has been handled.
      eventLoop.execute { self.propose() }
    } else if waiting.count >= Self.maxLeases {
      propose()
    }
  }

  private func propose() {
    guard !waiting.isEmpty else { return }
    let batch = waiting
    waiting = []
    var command = Command.leaseRenew(ids: batch.map(\.id))
    if let judgedUnder { command = .authored(.judged(authRevision: judgedUnder), command) }
    judgedUnder = nil
    // Read the revision before the renewal. A client must never see a lease renewed at a revision at which it no longer
    // existed.
    let header = context.answerHeader(revision: context.revision)
    context.node.propose([command], on: eventLoop) { [context] outcome in
      switch outcome {
      case .failure(let error):
        context.metrics.proposalsFailed.add()
        for (_, stream) in batch { stream.fail(EtcdErrors.status(for: error)) }
      case .success(let results):
        if case .refused(let error)? = results.first { return Self.refuse(batch, error) }
        guard case .leasesRenewed(let ttls, _)? = results.first, ttls.count == batch.count else {
          preconditionFailure("a renewal of \(batch.count) leases came to \(results)")
        }
        // `zip` is not specialized in this generic class, and would take a third of a keepalive's time.
        for (index, ttlMilliseconds) in ttls.enumerated() {
          let (id, stream) = batch[index]
          if ttlMilliseconds > 0 { context.metrics.leasesRenewed.add() }
          stream.answer(id, ttlMilliseconds: ttlMilliseconds, header: header)
        }
      }
    }
  }

  /// Handles a refused batch. If permissions have changed since the leases were authorized, few streams are affected,
  /// if any, so each lease is authorized again. This member has applied the change by now, so this does not loop.
  private static func refuse(_ batch: [(id: LeaseID, stream: LeaseKeepAliveStream<Node>)], _ error: CommandError) {
    for (id, stream) in batch {
      if case .auth = error { stream.renew(id) } else { stream.fail(EtcdErrors.status(for: error)) }
    }
  }
}

/// One batch per event loop, created with the loop's first stream.
final class LeaseRenewalBatches<Node: NodeHandle>: Sendable {
  private let context: ServiceContext<Node>
  private let batches = Mutex<[ObjectIdentifier: LeaseRenewalBatch<Node>]>([:])

  init(_ context: ServiceContext<Node>) { self.context = context }

  func batch(on eventLoop: any EventLoop) -> LeaseRenewalBatch<Node> {
    batches.withLock { batches in
      let key = ObjectIdentifier(eventLoop)
      if let known = batches[key] { return known }
      let made = LeaseRenewalBatch(context, on: eventLoop)
      batches[key] = made
      return made
    }
  }
}

/// One LeaseKeepAlive stream. Each request gets a response: in order, unless a change of permissions delays some. A
/// lease that does not exist has a TTL of 0.
///
/// Bound to its call's event loop.
final class LeaseKeepAliveStream<Node: NodeHandle>: GRPCHandler, SupervisedStream, @unchecked Sendable {
  let call: any GRPCCall
  private let context: ServiceContext<Node>
  private let batch: LeaseRenewalBatch<Node>
  private var unanswered = 0
  private var clientIsDone = false
  private var checkedLeader = false
  private var early = EarlyMessages()

  init(_ call: any GRPCCall, _ context: ServiceContext<Node>, _ batch: LeaseRenewalBatch<Node>) {
    self.call = call
    self.context = context
    self.batch = batch
  }

  func receive(_ message: ByteBuffer) {
    guard !call.isOver else { return }
    if !checkedLeader {
      checkedLeader = true
      if let refusal = context.refusal(of: call) {
        call.finish(refusal)
        return
      }
      context.supervise(self)
    }
    guard !early.keep(message, of: self, context, resume: { self.resume() }) else { return }
    do {
      let id = try KeepAliveCall(wire: message).id
      unanswered += 1
      renew(id)
    } catch {
      call.finish(EtcdErrors.undecodable(error, streaming: true))
    }
  }

  /// Renews a lease on the client's request, if the current permissions allow it.
  func renew(_ id: LeaseID) {
    guard !call.isOver else { return }
    do throws(GRPCStatus) {
      batch.add(id, from: self, judgedUnder: try judge(id))
    } catch {
      call.finish(error)
    }
  }

  /// Checks that the caller may renew the lease: it must be allowed to write every key attached to it.
  /// - Returns: the auth revision of the check; nil while authentication is disabled.
  private func judge(_ id: LeaseID) throws(GRPCStatus) -> UInt64? {
    guard context.node.auth.isEnabled else { return nil }
    // Do not use the caller's revision: a signed token keeps the one under which it was issued. Read the revision
    // before the checks, so that a change of permissions during them is noticed.
    let revision = context.node.auth.state.revision
    let caller = context.settledCaller(of: call)
    do throws(GRPCStatus) {
      try context.authorize(caller, .user)
      try context.authorize(
        caller,
        state: { (machine, stamp) throws(AuthError) in try machine.checkKeys(of: id, .write, by: stamp) })
    } catch {
      context.audit(call.path, caller, error)
      throw error
    }
    return revision
  }

  private func resume() {
    for message in early.release() { receive(message) }
    if clientIsDone { halfClosed() }
  }

  func halfClosed() {
    clientIsDone = true
    if unanswered == 0, early.isEmpty { call.finish(.ok) }
  }

  func cancelled() {}

  func answer(_ id: LeaseID, ttlMilliseconds: Int64, header: AnswerHeader) {
    guard !call.isOver else { return }
    call.send(KeepAliveAnswer(header: header, id: id, ttlSeconds: ttlMilliseconds / 1_000).wireBuffer)
    unanswered -= 1
    if clientIsDone, unanswered == 0 { call.finish(.ok) }
  }

  func fail(_ status: GRPCStatus) { call.finish(status) }

  func end(_ status: GRPCStatus) { call.finish(status) }
}

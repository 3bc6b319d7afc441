import EtcdAPI
import NIOCore
import Wire

/// Connects the kept leases with their shared stream and the clock. Lives on the event loop.
final class LeaseHub: StreamOwner {
  private struct Holder {
    var standing: LeaseStanding
    var margin: Duration
  }

  private var keeper = LeaseKeeper()
  private var holders: [EtcdClient.LeaseID: [Holder]] = [:]
  private unowned let core: ClientCore
  private lazy var stream = LastingStream(UnaryMethod.keepAlivePath, core, self)
  private var timer: Scheduled<Void>?

  init(_ core: ClientCore) { self.core = core }

  func keep(
    _ id: EtcdClient.LeaseID, ttl: Duration, deadline: ContinuousClock.Instant, margin: Duration, renewal: Duration?,
    _ standing: LeaseStanding
  ) {
    guard !core.isClosed else { return standing.lose(.failed(.closed)) }
    guard standing.loss == nil else { return }
    holders[id, default: []].append(Holder(standing: standing, margin: margin))
    keeper.keep(id, ttl: ttl, deadline: deadline, margin: margin, renewal: renewal)
    stream.want()
    work()
  }

  func drop(_ id: EtcdClient.LeaseID, _ standing: LeaseStanding) {
    guard var left = holders[id] else { return }
    left.removeAll { $0.standing === standing }
    guard left.isEmpty else { return holders[id] = left }
    holders[id] = nil
    keeper.drop(id)
    if keeper.isEmpty { stream.unwant() }
  }

  func linkLost() { stream.reopen() }

  func close(_ error: EtcdError) {
    stream.unwant()
    timer?.cancel()
    endAll(.failed(error))
  }

  private func endAll(_ loss: EtcdClient.LeaseLoss) {
    for id in keeper.removeAll() { end(id, loss) }
  }

  private func end(_ id: EtcdClient.LeaseID, _ loss: EtcdClient.LeaseLoss) {
    for holder in holders.removeValue(forKey: id) ?? [] { holder.standing.lose(loss) }
  }

  // MARK: The clock

  private func work() {
    let now = ContinuousClock.now
    let work = keeper.work(at: now, isStreamOpen: stream.isOpen)
    for id in work.overdue { end(id, .overdue) }
    for id in work.ask {
      var request = EtcdLeaseKeepAliveRequest()
      request.id = id.rawValue
      stream.send(request.wireBuffer)
    }
    if let wait = work.stuckFor { stream.reopen(unansweredFor: wait) }
    if keeper.isEmpty { stream.unwant() }
    schedule()
  }

  private func schedule() {
    timer?.cancel()
    timer = nil
    guard let next = keeper.nextMoment(isStreamOpen: stream.isOpen) else { return }
    // At most a day, so that no timeout overflows.
    let delay = min(max(.milliseconds(1), next - ContinuousClock.now), Duration.seconds(86_400))
    // A timer that is cancelled in the same turn in which it fires still runs, possibly after the client was released.
    timer = core.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) { [weak self] in
      guard let self else { return }
      timer = nil
      work()
    }
  }

  // MARK: The stream

  func streamOpened(_ stream: LastingStream) { work() }

  func streamReceived(_ message: ByteBuffer) {
    guard let response = try? EtcdLeaseKeepAliveResponse(wire: message) else {
      return endAll(.failed(.badAnswer("a renewal's answer that cannot be decoded")))
    }
    let id = EtcdClient.LeaseID(rawValue: response.id)
    switch keeper.answered(id, ttl: .seconds(response.ttl)) {
    case .renewed(let deadline):
      for holder in holders[id] ?? [] {
        holder.standing.renewed(until: deadline.advanced(by: .zero - holder.margin))
      }
    case .gone: end(id, .gone)
    case .unknown: break
    }
    if keeper.isEmpty { stream.unwant() }
  }

  func streamLost() {
    keeper.streamLost(at: .now)
    schedule()
  }

  func streamRefused(_ error: EtcdError) { endAll(.failed(error)) }
}

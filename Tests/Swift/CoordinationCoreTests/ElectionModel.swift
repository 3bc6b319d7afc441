import CoordinationCore
import EtcdClient
import Primitives

/// Simulated candidates and one store, in one thread. Messages are lost or late, and answers may take twice as long;
/// processes pause; clocks start at different times and run at different rates. Renewals use the client's own
/// `LeaseKeeper`.
struct ElectionModel {
  struct Plan {
    var candidates = 4
    var ttl: Int64 = 2_000
    var margin: Int64 = 350
    var renewal: Int64 = 900
    /// The largest relative difference between a clock's rate and the store's, in either direction.
    var clockSkew = 0.03
    var lossChance = 0.1
    var pauseChance = 0.002
    /// Milliseconds on the store's clock.
    var length: Int64 = 60_000
    /// The end of the faults. Afterwards the candidates must recover.
    var faultsEnd: Int64 = 45_000
  }

  private struct Key {
    var owner: Int
    var lease: Int64
    var createRevision: Int64
  }

  private enum Request {
    case grant(life: Int)
    case ask(Candidate.Question, number: Int, lease: Int64, life: Int)
    case renew(lease: Int64, life: Int)
  }

  private enum Answer {
    case granted(lease: Int64, sent: ContinuousClock.Instant, life: Int)
    case answered(Candidate.Answer, number: Int, life: Int)
    case renewed(lease: Int64, isAlive: Bool, life: Int)
  }

  private struct Process {
    /// Local time is `offset + rate * now`.
    var offset: Int64
    var rate: Double
    var pausedUntil: Int64 = 0
    var keeper = LeaseKeeper()
    var candidate: Candidate?
    var lease: Int64?
    /// The number of the process, so that answers to an earlier one are ignored.
    var life = 0
    var grantSent: ContinuousClock.Instant?
    var mailbox: [Answer] = []
    /// The request that is repeated if no answer arrives.
    var open: (question: Candidate.Question, number: Int, asked: Int64)?
  }

  enum Violation: Equatable {
    case twoLeaders(at: Int64, tokens: [Int64])
    case tokenWentBack(Int64, after: Int64)
  }

  let plan: Plan
  private var random: SeededGenerator
  private var now: Int64 = 0
  private var revision: Int64 = 1
  private var lastLease: Int64 = 0
  private var leases: [Int64: Int64] = [:]
  private var keys: [String: Key] = [:]
  private var processes: [Process]
  private var inFlight: [(due: Int64, toStore: (process: Int, request: Request)?, toProcess: (Int, Answer)?)] = []
  private static let origin = ContinuousClock.now

  private(set) var violations: [Violation] = []
  private(set) var tokens: [Int64] = []
  /// `longestGap` is the longest time without a leader after the end of the faults; `leaderlessSince` is the start of
  /// the current one.
  private(set) var longestGap: Int64 = 0
  private var leaderlessSince: Int64 = 0

  init(_ plan: Plan, seed: UInt64) {
    self.plan = plan
    random = SeededGenerator(seed: seed)
    processes = []
    for _ in 0..<plan.candidates {
      let rate = 1 + Double.random(in: -plan.clockSkew...plan.clockSkew, using: &random)
      processes.append(Process(offset: Int64.random(in: 0...1_000_000, using: &random), rate: rate))
    }
  }

  mutating func run() {
    while now < plan.length {
      now += 1
      expireLeases()
      deliver()
      for index in processes.indices { live(index) }
      observe()
    }
  }

  // MARK: Time

  private func localMilliseconds(_ index: Int) -> Int64 {
    processes[index].offset + Int64(Double(now) * processes[index].rate)
  }
  private func local(_ index: Int) -> ContinuousClock.Instant {
    Self.origin.advanced(by: .milliseconds(localMilliseconds(index)))
  }
  private func moment(_ instant: ContinuousClock.Instant) -> MonotonicTime {
    let (seconds, attoseconds) = (instant - Self.origin).components
    return MonotonicTime(nanoseconds: seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
  }
  private var hasFaults: Bool { now < plan.faultsEnd }
  private mutating func chance(_ probability: Double) -> Bool { Double.random(in: 0...1, using: &random) < probability }

  // MARK: The store

  private mutating func expireLeases() {
    for (lease, deadline) in leases where deadline <= now {
      leases[lease] = nil
      keys = keys.filter { $0.value.lease != lease }
      revision += 1
    }
  }

  private mutating func send(_ process: Int, _ request: Request) {
    guard !(hasFaults && chance(plan.lossChance)) else { return }
    inFlight.append((now + delay(), (process, request), nil))
  }
  private mutating func answer(_ process: Int, _ answer: Answer) {
    guard !(hasFaults && chance(plan.lossChance)) else { return }
    inFlight.append((now + delay(), nil, (process, answer)))
  }
  private mutating func delay() -> Int64 {
    hasFaults && chance(0.05)
      ? Int64.random(in: 100...1_500, using: &random) : Int64.random(in: 1...10, using: &random)
  }

  private mutating func deliver() {
    let due = inFlight.filter { $0.due <= now }
    inFlight.removeAll { $0.due <= now }
    for message in due {
      if let (process, request) = message.toStore { serve(process, request) }
      if let (process, answer) = message.toProcess { processes[process].mailbox.append(answer) }
    }
  }

  private mutating func serve(_ process: Int, _ request: Request) {
    switch request {
    case .grant(let life):
      lastLease += 1
      leases[lastLease] = now + plan.ttl
      guard let sent = processes[process].grantSent else { return }
      answer(process, .granted(lease: lastLease, sent: sent, life: life))
    case .renew(let lease, let life):
      if leases[lease] != nil { leases[lease] = now + plan.ttl }
      answer(process, .renewed(lease: lease, isAlive: leases[lease] != nil, life: life))
    case .ask(let question, let number, let lease, let life):
      guard let reply = reply(process, question, lease) else { return }
      answer(process, .answered(reply, number: number, life: life))
    }
  }

  private mutating func reply(_ process: Int, _ question: Candidate.Question, _ lease: Int64) -> Candidate.Answer? {
    let name = "\(lease)"
    switch question {
    case .enqueue:
      guard leases[lease] != nil else { return .leaseGone }
      if let key = keys[name] { return .enqueued(revision: key.createRevision) }
      revision += 1
      keys[name] = Key(owner: process, lease: lease, createRevision: revision)
      return .enqueued(revision: revision)
    case .look(let own):
      guard keys[name]?.createRevision == own else { return .absent }
      let before = keys.filter { $0.value.createRevision < own }.max {
        $0.value.createRevision < $1.value.createRevision
      }
      return before.map { .behind(key: Array($0.key.utf8), storeRevision: revision) } ?? .first
    case .await(let key, _):
      // Polled every few milliseconds instead of a watch.
      return keys[String(decoding: key, as: UTF8.self)] == nil ? .predecessorGone : nil
    }
  }

  // MARK: A process

  private mutating func live(_ index: Int) {
    if processes[index].pausedUntil > now { return }
    if hasFaults, chance(plan.pauseChance) {
      processes[index].pausedUntil = now + Int64.random(in: 10...(3 * plan.ttl), using: &random)
      return
    }
    let mailbox = processes[index].mailbox
    processes[index].mailbox = []
    for message in mailbox { take(index, message) }
    guard var candidate = processes[index].candidate else { return begin(index) }
    var actions: [Candidate.Action] = []
    candidate.tick(at: moment(local(index)), &actions)
    processes[index].candidate = candidate
    perform(index, actions)
    guard processes[index].candidate != nil else { return }
    renew(index)
    if let open = processes[index].open, now - open.asked >= 40 {
      processes[index].open!.asked = now
      ask(index, open.question, open.number)
    }
  }

  private mutating func begin(_ index: Int) {
    if let sent = processes[index].grantSent, local(index) - sent < .milliseconds(300) { return }
    processes[index].life += 1
    processes[index].grantSent = local(index)
    send(index, .grant(life: processes[index].life))
  }

  private mutating func take(_ index: Int, _ message: Answer) {
    let now = moment(local(index))
    var actions: [Candidate.Action] = []
    switch message {
    case .granted(let lease, let sent, let life):
      guard life == processes[index].life, processes[index].candidate == nil else { return }
      let deadline = sent.advanced(by: .milliseconds(plan.ttl))
      let id = EtcdClient.LeaseID(rawValue: lease)
      processes[index].keeper.keep(
        id, ttl: .milliseconds(plan.ttl), deadline: deadline, margin: .milliseconds(plan.margin),
        renewal: .milliseconds(plan.renewal))
      processes[index].lease = lease
      var candidate = Candidate(heldUntil: moment(deadline.advanced(by: .milliseconds(-plan.margin))))
      candidate.start(at: now, &actions)
      processes[index].candidate = candidate
    case .answered(let answer, let number, let life):
      guard life == processes[index].life else { return }
      if processes[index].open?.number == number { processes[index].open = nil }
      processes[index].candidate?.answered(answer, number: number, at: now, &actions)
    case .renewed(let lease, let isAlive, let life):
      guard life == processes[index].life else { return }
      let id = EtcdClient.LeaseID(rawValue: lease)
      switch processes[index].keeper.answered(id, ttl: isAlive ? .milliseconds(plan.ttl) : .zero) {
      case .renewed(let until):
        let held = moment(until.advanced(by: .milliseconds(-plan.margin)))
        processes[index].candidate?.renewed(until: held, at: now, &actions)
      case .gone: processes[index].candidate?.leaseLost(isOverdue: false, &actions)
      case .unknown: break
      }
    }
    perform(index, actions)
  }

  private mutating func renew(_ index: Int) {
    let work = processes[index].keeper.work(at: local(index), isStreamOpen: true)
    for id in work.ask { send(index, .renew(lease: id.rawValue, life: processes[index].life)) }
    if work.isStuck { processes[index].keeper.streamLost(at: local(index)) }
    guard !work.overdue.isEmpty else { return }
    var actions: [Candidate.Action] = []
    processes[index].candidate?.leaseLost(isOverdue: true, &actions)
    perform(index, actions)
  }

  private mutating func perform(_ index: Int, _ actions: [Candidate.Action]) {
    for action in actions {
      switch action {
      case .ask(let question, let number):
        processes[index].open = (question, number, now)
        ask(index, question, number)
      case .hold(let token):
        if let last = tokens.last, token <= last { violations.append(.tokenWentBack(token, after: last)) }
        tokens.append(token)
      case .end:
        if let lease = processes[index].lease { processes[index].keeper.drop(EtcdClient.LeaseID(rawValue: lease)) }
        processes[index].candidate = nil
        processes[index].open = nil
      }
    }
  }

  private mutating func ask(_ index: Int, _ question: Candidate.Question, _ number: Int) {
    guard let lease = processes[index].lease else { return }
    send(index, .ask(question, number: number, lease: lease, life: processes[index].life))
  }

  // MARK: The observer

  /// Counts the processes that consider themselves leader, including paused ones, which may continue at any moment.
  private mutating func observe() {
    let leading = processes.indices.compactMap { processes[$0].candidate?.token(at: moment(local($0))) }
    if leading.count > 1 { violations.append(.twoLeaders(at: now, tokens: leading)) }
    guard leading.isEmpty else { return leaderlessSince = now }
    if now > plan.faultsEnd + 4 * plan.ttl { longestGap = max(longestGap, now - leaderlessSince) }
  }
}

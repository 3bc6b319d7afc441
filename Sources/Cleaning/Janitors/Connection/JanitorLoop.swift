import DeliveryCore
import HostSupport
import Primitives
import SidecarCore

/// Speaks the event protocol for every kind of store. It passes on evictions and their cancels, keeps the events that
/// wait from being sent again, and reports on the store. `JanitorConnection` has the connection.
///
/// `now` is in milliseconds on the monotonic clock. The results are lines to send, each with its LF.
package struct JanitorLoop<Store: JanitorStore> {
  /// Takes a report while the sidecar has processed all lines. Returns the bytes that the policy keeps free.
  package typealias DirectReport = (JanitorReport) -> Int64?

  /// The time between two questions for live entries, and the same while no eviction waits for the answer.
  private static var questionMilliseconds: Int64 { 1_000 }
  private static var idleQuestionMilliseconds: Int64 { 4_000 }
  /// Shorter than `ackwait`, which is a minute.
  private static var prolongMilliseconds: Int64 { 20_000 }

  package var store: Store
  private let options: JanitorProgram
  private let log: (String) -> Void
  private let directReport: DirectReport?
  private var isSubscribed = false
  private var hasEverSubscribed = false
  private var reports = Interval()
  private var questions = Interval()
  private var prolongations = Interval()
  /// The number of reports without a question that have not been answered yet.
  private var plainAnswersDue = 0
  private var reportsSinceEvent = 0

  package init(
    _ store: Store, _ options: JanitorProgram, directReport: DirectReport? = nil, log: @escaping (String) -> Void
  ) {
    self.store = store
    self.options = options
    self.directReport = directReport
    self.log = log
  }

  /// The sidecar is in this process, and knows how far the janitor has come.
  private var isSettled: Bool { directReport != nil && reportsSinceEvent > 1 && store.isCalm }

  /// How long the next calls can wait unless a message or a wake-up comes; nil if they cannot.
  var sleepMilliseconds: Int64? { isSettled ? store.sleepMilliseconds : nil }

  mutating func disconnected() {
    isSubscribed = false
    store.endSubscription()
  }

  // MARK: Messages

  package mutating func take(_ messages: [ReceivedMessage], at now: Int64 = monotonicMilliseconds()) -> [UInt8] {
    var reply = JanitorReply()
    for message in messages { take(message, &reply, at: now) }
    guard !options.isDryRun else { return [] }
    if store.proofNeed(at: now) == .atOnce, questions.isOver(Self.questionMilliseconds, at: now) {
      report(&reply, at: now)
    }
    return reply.bytes()
  }

  private mutating func take(_ message: ReceivedMessage, _ reply: inout JanitorReply, at now: Int64) {
    switch message {
    case .ok("stat", let floorBytes): return takeAnswerToReport(floorBytes: floorBytes, &reply, at: now)
    case .live(let keys): return store.look(for: keys, &reply, at: now)
    case .confirmed(let sequence): return store.noteConfirmed(sequence)
    case .ok, .heartbeat: return
    case .hello(let hello): begin(epoch: hello.epoch, &reply)
    case .evict(let events):
      reply.acknowledge(events.filter { $0.entry.cache != options.cache }.map(\.sequence))
      store.evict(events.filter { $0.entry.cache == options.cache }, &reply, at: now)
    case .cancel(let sequence, let of, let entry, _, let stillDeletes) where entry.cache == options.cache:
      let cancel = CancelledEviction(sequence: sequence, evictionSequence: of, entry: entry, stillDeletes: stillDeletes)
      store.cancel(cancel, &reply, at: now)
    case .cancel(let sequence, _, _, _, _): reply.acknowledge([sequence])
    case .other(_, let sequence): if let sequence { reply.acknowledge([sequence]) }
    case .gap(let first): log("the journal starts at \(first): older evictions are no longer delivered")
    case .failure(let code, let text, let sequences): takeFailure(code, text, sequences, &reply)
    }
    reportsSinceEvent = 0
  }

  private mutating func begin(epoch: UInt32, _ reply: inout JanitorReply) {
    store.begin(epoch: epoch, isFirst: !hasEverSubscribed)
    // Parked evictions are requested once in each run, because the flags may have changed.
    if !hasEverSubscribed { reply.requestParkedEvents() }
    isSubscribed = true
    hasEverSubscribed = true
    reports = Interval()
    questions = Interval()
    plainAnswersDue = 0
  }

  /// A stale acknowledgement belongs to an entry that lives again, and its cancel follows. A stale veto has come too
  /// late. In both cases, nothing else can be done about the event.
  private mutating func takeFailure(_ code: String, _ text: String, _ sequences: [UInt64], _ reply: inout JanitorReply)
  {
    let isStale = code == EventErrorCode.stale.rawValue
    if isStale {
      for sequence in sequences { store.noteStale(sequence) }
      reply.acknowledge(sequences)
    }
    guard !isStale || options.isVerbose else { return }
    let numbers = sequences.map(String.init).joined(separator: ", ")
    log("\(code): \(text)" + (sequences.isEmpty ? "" : " (\(numbers))"))
  }

  /// A sidecar that does not know the question for live entries answers it like any other report.
  private mutating func takeAnswerToReport(floorBytes: Int64?, _ reply: inout JanitorReply, at now: Int64) {
    store.take(floorBytes: floorBytes ?? 0)
    if plainAnswersDue > 0 {
      plainAnswersDue -= 1
    } else {
      store.look(for: [], &reply, at: now)
    }
  }

  // MARK: Work

  /// Must be called several times a second.
  package mutating func tend(at now: Int64 = monotonicMilliseconds()) -> [UInt8] {
    guard isSubscribed else { return [] }
    var reply = JanitorReply()
    store.work(&reply, at: now)
    guard !options.isDryRun else { return [] }
    prolong(&reply, at: now)
    let pause = store.isHurried ? FillRate.hurriedMilliseconds : JanitorReport.pauseMilliseconds
    if reply.wantsReport || reports.isOver(pause, at: now) { report(&reply, at: now) }
    return reply.bytes()
  }

  private mutating func prolong(_ reply: inout JanitorReply, at now: Int64) {
    guard !store.hasUnanswered || prolongations.isOver(Self.prolongMilliseconds, at: now) else { return }
    prolongations.begin(at: now)
    for sequence in store.unanswered { reply.say("wip", sequence) }
  }

  private mutating func report(_ reply: inout JanitorReply, at now: Int64) {
    reports.begin(at: now)
    guard let report = store.makeReport(&reply, at: now) else { return }
    let asks =
      switch store.proofNeed(at: now) {
      case .none: false
      case .whenConvenient: questions.isOver(Self.idleQuestionMilliseconds, at: now)
      case .withEachReport, .atOnce: true
      }
    reportsSinceEvent = store.hasUnanswered ? 0 : reportsSinceEvent + 1
    // An idle janitor then wakes no other thread.
    if !asks, isSettled, let directReport { return store.take(floorBytes: directReport(report) ?? 0) }
    if asks { questions.begin(at: now) } else { plainAnswersDue += 1 }
    reply.send(report, askingForKeys: asks ? RootEvidence.sampleCount : nil)
  }
}

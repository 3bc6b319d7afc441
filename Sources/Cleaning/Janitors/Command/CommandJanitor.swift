import DeliveryCore
import Glibc
import HostSupport
import Primitives

/// The janitor of `--exec`: a command of the user's deletes the blobs. One command runs at a time, and the sidecar
/// confirms its evictions just before it starts.
///
/// The keys are on its standard input, because clients of the cache choose them, and a shell would interpret them in a
/// command line.
package struct CommandJanitor: JanitorStore {
  /// A command that runs longer is killed, and counts as failed.
  private static let maxRunMilliseconds: Int64 = 600_000
  /// How long a round waits for the command's end, so that a quick one is followed by the next at once.
  private static let waitMilliseconds: Int32 = 5
  /// If some confirmations take longer, the janitor asks for all of them again.
  private static let maxConfirmingMilliseconds: Int64 = 5_000

  /// What happens to the queue's running batch.
  private enum Stage {
    case idle
    case confirming(askedAt: Int64)
    case running(ShellCommand, begunAt: Int64)
  }

  package let subscription = (suffix: "-exec", inflight: 2 * CommandQueue.maxBatch)
  package private(set) var totals = JanitorTotals()
  private let command: String
  private let separator: UInt8
  private let isVerbose: Bool
  private let report: (String) -> Void
  private var queue = CommandQueue()
  private var stage = Stage.idle
  /// The events of the batch whose `wip` has no answer yet.
  private var unconfirmed: Set<UInt64> = []
  /// The cancels of the running command's evictions, by their numbers. They are answered after the command, because the
  /// sidecar takes `gone` only until then.
  private var lateCancels: [UInt64: CancelledEviction] = [:]
  private var lastFailure: String?

  package init(
    command: String, endsKeysWithNUL: Bool, isVerbose: Bool, report: @escaping (String) -> Void
  ) {
    self.command = command
    self.isVerbose = isVerbose
    self.report = report
    separator = endsKeysWithNUL ? 0 : UInt8(ascii: "\n")
  }

  package var isBusy: Bool { !queue.running.isEmpty }
  package var hasUrgentWork: Bool {
    if case .running(_, let begunAt) = stage { monotonicMilliseconds() - begunAt < 1_000 } else { false }
  }
  package var unanswered: [UInt64] { queue.sequences }
  package var hasUnanswered: Bool { !queue.isEmpty }

  package var summary: String {
    let others = [(totals.failed, "failed runs"), (totals.refused, "refused")].filter { $0.0 > 0 }.map {
      ", \($0.0) \($0.1)"
    }
    return "the command has deleted \(totals.moved) keys" + others.joined()
  }

  package mutating func begin(epoch: UInt32, isFirst: Bool) {
    queue.dropWaiting()
    guard case .confirming = stage else { return }
    for job in queue.running { queue.cancel(job.sequence) }
    queue.dropCancelled()
    stage = .idle
  }

  package mutating func evict(_ events: [EvictEvent], _ reply: inout JanitorReply, at now: Int64) {
    for event in events { add(event.sequence, event.entry.key, &reply) }
  }

  package mutating func cancel(_ cancel: CancelledEviction, _ reply: inout JanitorReply, at now: Int64) {
    noteStale(cancel.evictionSequence)
    if case .running = stage, queue.running.contains(where: { $0.sequence == cancel.evictionSequence }) {
      lateCancels[cancel.sequence] = cancel
    } else if cancel.stillDeletes {
      add(cancel.sequence, cancel.entry.key, cancelling: cancel.evictionSequence, &reply)
    } else {
      reply.acknowledge([cancel.sequence])
    }
  }

  package mutating func noteConfirmed(_ sequence: UInt64) { unconfirmed.remove(sequence) }

  package mutating func noteStale(_ sequence: UInt64) {
    unconfirmed.remove(sequence)
    queue.cancel(sequence)
  }

  private mutating func add(
    _ sequence: UInt64, _ key: Bytes, cancelling cancelled: UInt64? = nil, _ reply: inout JanitorReply
  ) {
    guard key.array.contains(separator) || key.array.contains(0) else {
      return queue.add(sequence, key, cancelling: cancelled)
    }
    let why =
      key.array.contains(0) ? "the key has a NUL byte" : "the key has a line break: start the janitor with --null"
    totals.refused += 1
    report("refused: \(key): \(why)")
    reply.say("term", sequence, why: why)
  }

  package mutating func work(_ reply: inout JanitorReply, at now: Int64) {
    switch stage {
    case .idle: break
    case .confirming where unconfirmed.isEmpty: start(now)
    case .confirming(let askedAt): if now - askedAt > Self.maxConfirmingMilliseconds { askToConfirm(&reply, now) }
    case .running(let run, let begunAt): collect(run, isLate: now - begunAt > Self.maxRunMilliseconds, &reply, now)
    }
    if case .idle = stage, queue.begin(at: now) != nil { askToConfirm(&reply, now) }
  }

  // MARK: The command

  private mutating func askToConfirm(_ reply: inout JanitorReply, _ now: Int64) {
    stage = .confirming(askedAt: now)
    unconfirmed = Set(queue.running.map(\.sequence))
    for job in queue.running { reply.say("wip", job.sequence) }
  }

  private mutating func start(_ now: Int64) {
    stage = .idle
    queue.dropCancelled()
    if queue.running.isEmpty { return }
    let input = queue.running.flatMap { $0.key.array + [separator] }
    do { stage = .running(try ShellCommand(command, input: input), begunAt: now) } catch {
      fail("cannot be started: \(describe(error.code))", now)
    }
  }

  private mutating func collect(_ run: ShellCommand, isLate: Bool, _ reply: inout JanitorReply, _ now: Int64) {
    if isLate { run.kill() }
    poll(nil, 0, Self.waitMilliseconds)
    let state = run.state()
    if case .running = state { return }
    stage = .idle
    let cancels = lateCancels.values.sorted { $0.sequence < $1.sequence }
    lateCancels = [:]
    if case .failed(let why) = state {
      fail(isLate ? "has run for more than \(DurationText.text(milliseconds: Self.maxRunMilliseconds))" : why, now)
      for late in cancels { cancel(late, &reply, at: now) }
      return
    }
    if isVerbose { for job in queue.running { report("deleted \(job.key)") } }
    totals.moved += queue.running.count
    // A hit may have cancelled an eviction while the command ran. The blob is deleted all the same.
    reply.acknowledgeGone(queue.end(hasSucceeded: true, at: now))
    reply.acknowledge(cancels.map(\.sequence))
  }

  private mutating func fail(_ why: String, _ now: Int64) {
    let keys = queue.running.count == 1 ? "the key \(queue.running[0].key)" : "its keys"
    let line = "the command \(why); \(keys) will be tried again"
    if line != lastFailure { report(line) }
    lastFailure = line
    totals.failed += 1
    _ = queue.end(hasSucceeded: false, at: now)
  }
}

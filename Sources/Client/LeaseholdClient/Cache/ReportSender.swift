import LeaseholdClientCore
import Logging
import Primitives

/// Sends answers, reports and the disk's space, one call after the other.
struct ReportSender {
  /// After a round, uses gather for this time.
  private static let gatherMilliseconds = 200
  private static let diskMilliseconds: Int64 = 1_000
  private static let flushSeconds = 5

  let context: CacheContext

  private var nowMilliseconds: Int64 { context.nowMilliseconds }

  func run() async {
    var pauses = SidecarCalls.retryPauses
    var disk = DiskReporter(context: context)
    var diskInterval = Interval()
    while !Task.isCancelled {
      await context.state.wait(atMost: .milliseconds(Self.diskMilliseconds)) { $0.hasNews }
      let endsOrders = context.state.change { $0.hasLastAnswers }
      let isSent = await sendRound()
      // The sidecar waits for this report before it evicts more.
      if diskInterval.restart(after: endsOrders ? 0 : Self.diskMilliseconds, at: nowMilliseconds) {
        await disk.report(atMilliseconds: nowMilliseconds)
      }
      if isSent {
        pauses.reset()
        await context.state.wait(atMost: .milliseconds(Self.gatherMilliseconds)) { $0.hasUrgentNews }
      } else {
        await pause(for: .milliseconds(pauses.nextMilliseconds()))
      }
    }
  }

  func flush() async {
    await cancelling(after: .seconds(Self.flushSeconds)) {
      var pauses = SidecarCalls.retryPauses
      // A deletion that is under way still brings an answer.
      while await context.state.wait(until: { $0.hasNews || !$0.hasClaims }), context.state.change({ $0.hasNews }) {
        if await !sendRound() { await pause(for: .milliseconds(pauses.nextMilliseconds())) }
      }
      // The next start counts the deleted bytes from zero.
      guard !Task.isCancelled, context.state.change({ $0.deletedBytes > 0 }) else { return }
      var disk = DiskReporter(context: context, checksPolicy: false)
      await disk.report(atMilliseconds: nowMilliseconds)
    }
    let count = context.state.change { $0.unreportedUses }
    guard count > 0 else { return }
    context.problems.logger.warning(
      "the uses of \(Figures.count(count, "blob")) could not be reported. New blobs get their leases at the next start")
  }

  /// Returns false if a part has to be repeated.
  private func sendRound() async -> Bool {
    var unsent = context.state.change { $0.beginRound(atMilliseconds: nowMilliseconds) }
    var refused: [Bytes] = []
    defer { context.state.change { $0.endRound(unsent: unsent, refused: refused) } }
    do {
      try await context.calls.answer(unsent.answers)
    } catch {
      context.problems.note(error)
      if error.isPassing { return false }
    }
    unsent.answers = []
    let round = await ReportLooks(context: context).completed(unsent)
    guard !Task.isCancelled else { return false }
    // Deletions go first, because a limit would count their blobs beside the new ones.
    unsent.deletions = await send(deletions: round.deletions)
    unsent.reports = []
    // Registrations go first, because a hit would register its key without a size.
    for areHits in [false, true] {
      let part = round.reports.filter { ($0.use == .hit) == areHits }
      do {
        refused += try await context.calls.report(part, areHits: areHits)
      } catch {
        context.problems.note(error)
        // The sidecar has taken the valid lines of a batch that it calls invalid.
        if error.kind != .invalidArgument { unsent.reports += part }
      }
    }
    if unsent.reports.isEmpty, !round.reports.isEmpty { context.problems.noteAnswer() }
    return unsent.reports.isEmpty && unsent.deletions.isEmpty
  }

  /// Returns the keys that have to be repeated.
  private func send(deletions: [Bytes]) async -> [Bytes] {
    var rest = deletions[...]
    while !rest.isEmpty {
      let part = rest.prefix(CacheCalls.entriesAtOnce)
      rest.removeFirst(part.count)
      let failed = await sideBySide(part) { await send(deletion: $0) ? nil : $0 }.compactMap(\.self)
      if !failed.isEmpty { return Array(rest) + failed }
    }
    return []
  }

  /// Returns false if it has to be repeated.
  private func send(deletion key: Bytes) async -> Bool {
    do {
      try await context.calls.evict(key)
      return true
    } catch {
      context.problems.note(error)
      return !error.isPassing
    }
  }
}

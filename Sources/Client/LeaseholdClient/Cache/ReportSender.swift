import LeaseholdClientCore
import Logging
import Primitives

/// Sends answers, reports and the disk's space, one call after the other.
struct ReportSender {
  /// After a round, uses gather for this time.
  private static let gatherMilliseconds = 200
  private static let diskMilliseconds: Int64 = 1_000
  private static let flushSeconds = 5
  private static let looksAtOnce = 16

  let context: CacheContext
  let start = ContinuousClock.now

  private var nowMilliseconds: Int64 { Int64(start.duration(to: .now) / .milliseconds(1)) }

  func run() async {
    var pauses = SidecarCalls.retryPauses
    var diskInterval = Interval()
    while !Task.isCancelled {
      await context.state.wait(atMost: .milliseconds(Self.diskMilliseconds)) { $0.hasNews }
      let endsOrders = context.state.change { $0.hasLastAnswers }
      let isSent = await sendRound()
      // The sidecar waits for this report before it evicts more.
      if diskInterval.restart(after: endsOrders ? 0 : Self.diskMilliseconds, at: nowMilliseconds) { await reportDisk() }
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
      while !Task.isCancelled, context.state.change({ $0.hasNews }) {
        if await !sendRound() { await pause(for: .milliseconds(pauses.nextMilliseconds())) }
      }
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
      if error.kind == .unavailable || error.kind == .taskCancelled { return false }
    }
    unsent.answers = []
    let reports = await completed(unsent.reports)
    guard !Task.isCancelled else { return false }
    unsent.reports = []
    // Registrations go first, because a hit would register its key without a size.
    for areHits in [false, true] {
      let part = reports.filter { ($0.use == .hit) == areHits }
      do {
        refused += try await context.calls.report(part, areHits: areHits)
      } catch {
        context.problems.note(error)
        // The sidecar has taken the valid lines of a batch that it calls invalid.
        if error.kind != .invalidArgument { unsent.reports += part }
      }
    }
    if unsent.reports.isEmpty, !reports.isEmpty { context.problems.noteAnswer() }
    return unsent.reports.isEmpty
  }

  /// The reports with their sizes, and without those of absent blobs.
  private func completed(_ reports: [CacheState.Report]) async -> [CacheState.Report] {
    var complete = reports.filter { !$0.needsLook }
    for part in reports.filter(\.needsLook).parts(of: Self.looksAtOnce) where !Task.isCancelled {
      await withTaskGroup(of: CacheState.Report?.self) { group in
        for report in part { group.addTask { await completed(report) } }
        for await case let report? in group { complete.append(report) }
      }
    }
    return complete
  }

  private func completed(_ report: CacheState.Report) async -> CacheState.Report? {
    var report = report
    do {
      guard let blob = try await context.blob(report.key) else { return nil }
      report.size = blob.size
    } catch {
      // The context has logged the error. The use counts all the same, and the next listing gives the size.
      guard report.use != nil else { return nil }
    }
    return report
  }

  private func reportDisk() async {
    guard let deletedBytes = context.state.change({ $0.isSubscribed ? $0.deletedBytes : nil }) else { return }
    // The context logs the store's error.
    let space = try? await context.askStore(to: "measure its disk") { _ in try await context.store.diskSpace() }
    guard let space else { return }
    var reasons: [String] = []
    do {
      reasons = try await context.calls.report(space, deletedBytes: deletedBytes)
    } catch {
      // The poller reports an outage.
      if error.kind != .unavailable, error.kind != .taskCancelled { reasons = [error.description] }
    }
    for reason in reasons { context.problems.note("the disk's report does not count", reason: reason, level: .warning) }
  }
}

import AdapterCore
import HostSupport
import Logging
import Primitives
import Synchronization
import TextFormats

/// Tells the sidecar's HTTP API which blobs of one cache were stored, used and removed: in batches, and without making
/// a build wait. While the sidecar is away, reports are kept, up to a number and an age.
package final class UseReporter: Sendable {
  /// `problem` is the sidecar's explanation of a status from 400 on.
  package typealias Answer = (status: Int, body: String, problem: String)
  /// Sends a request to the sidecar. `path` begins after the cache's name. Throws if there is no answer.
  package typealias Send = @Sendable (_ method: String, _ path: String, _ body: [UInt8]) async throws -> Answer

  private enum Failure: Error {
    /// A wrong token, a missing cache or a full store can be put right while reports wait.
    case away(String)
    /// A wrong body cannot.
    case refused(String)
  }

  private struct State {
    var queue: BlobUseQueue
    /// The number of uses in the batch that is being sent.
    var sending = 0
    /// Why the last batch was not delivered; nil if it was.
    var problem: String?
    var loggedLosses = 0
  }

  private static let gatheringMilliseconds: Int64 = 200
  private static let backoff = Backoff(firstMilliseconds: 250, longestMilliseconds: 2_000)
  /// How often `finish` looks whether everything has been delivered.
  private static let lookMilliseconds: Int64 = 10

  private let send: Send
  private let clock = SidecarClock.system
  private let logger: Logger
  private let state: Mutex<State>
  private let (news, hasNews) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  package init(limits: BlobUseQueue.Limits = BlobUseQueue.Limits(), logger: Logger, send: @escaping Send) {
    self.send = send
    self.logger = logger
    state = Mutex(State(queue: BlobUseQueue(limits: limits)))
  }

  package func add(_ uses: [BlobUse]) {
    let now = clock.monotonicMilliseconds()
    state.withLock { state in for use in uses { state.queue.add(use, at: now) } }
    hasNews.yield()
  }

  /// Counts uses that could not be read.
  package func lose(_ count: Int) { state.withLock { $0.queue.lose(count) } }

  package var counts: (delivered: Int, waiting: Int, lost: Int) {
    state.withLock { ($0.queue.reportedCount, $0.queue.waitingCount + $0.sending, $0.queue.lostCount) }
  }

  /// Why reports are not delivered; nil if they are.
  package var problem: String? { state.withLock { $0.problem } }

  /// Runs until cancelled. Call it once.
  package func run() async {
    var backoff = Self.backoff
    for await _ in news {
      do {
        try await clock.pause(Self.gatheringMilliseconds)
        while let batch = takeBatch() {
          if await deliver(batch) { backoff.reset() } else { try await clock.pause(backoff.nextMilliseconds()) }
        }
      } catch { return }
    }
  }

  /// Gives `run` this much time to deliver what waits, and drops the rest.
  package func finish(withinMilliseconds time: Int64) async {
    _ = await within(.milliseconds(time)) { [self] in
      // Each look is cheap, and the time is limited.
      while counts.waiting > 0 { do { try await clock.pause(Self.lookMilliseconds) } catch { return } }
    }
    state.withLock { $0.queue.dropAll() }
    logLosses()
  }

  private func takeBatch() -> BlobUseQueue.Batch? {
    state.withLock { state in
      let batch = state.queue.next(at: clock.monotonicMilliseconds())
      state.sending = batch?.count ?? 0
      return batch
    }
  }

  /// Returns false if the sidecar is away.
  private func deliver(_ batch: BlobUseQueue.Batch) async -> Bool {
    var failure: Failure?
    do { try await request(batch) } catch { failure = error }
    let now = clock.monotonicMilliseconds()
    let (before, problem) = state.withLock { state in
      let before = state.problem.take()
      state.sending = 0
      switch failure {
      case nil: state.queue.reported(batch, at: now)
      case .refused: state.queue.refused(batch)
      case .away(let reason):
        state.queue.failed(batch, at: now)
        state.problem = reason
      }
      return (before, state.problem)
    }
    if case .refused(let reason) = failure {
      logger.error("the sidecar refuses reports", metadata: ["reason": "\(reason)"])
    }
    if let problem, before == nil {
      logger.warning("the sidecar accepts no reports; they are queued", metadata: ["reason": "\(problem)"])
    }
    if problem == nil, before != nil { logger.info("the sidecar accepts reports again") }
    if problem == nil { logLosses() }
    return problem == nil
  }

  /// A batch that fails halfway is sent again as a whole. Its uses may then count twice, which renews no lease for
  /// longer.
  private func request(_ batch: BlobUseQueue.Batch) async throws(Failure) {
    switch batch.report {
    case .registration: _ = try await ask("POST", "/entries", batch.body)
    case .hit: _ = try await ask("POST", "/hits", batch.body)
    case .removal:
      _ = try await ask("DELETE", "/entries/\(PercentEncoding.encoded(batch.key.array, keepsSlashes: true))", [])
    case .read:
      let answer = try await ask("POST", "/hits", batch.body)
      guard let value = try? JSONValue(parsing: answer.utf8, maxBytes: answer.utf8.count) else {
        throw .away("the answer is not what a sidecar says here")
      }
      if value["unknown"] == .array([]), value["registered"] == .integer(0) { return }
      _ = try await ask("POST", "/entries", batch.adoptions)
    }
  }

  private func ask(_ method: String, _ path: String, _ body: [UInt8]) async throws(Failure) -> String {
    let answer: Answer
    do { answer = try await send(method, path, body) } catch { throw .away("\(error)") }
    // An entry that the sidecar does not know needs no removal.
    if answer.status < 400 || method == "DELETE" && answer.status == 404 { return answer.body }
    throw [400, 413, 414].contains(answer.status) ? .refused(answer.problem) : .away(answer.problem)
  }

  private func logLosses() {
    let lost = state.withLock { state in
      defer { state.loggedLosses = state.queue.lostCount }
      return state.queue.lostCount - state.loggedLosses
    }
    guard lost > 0 else { return }
    logger.warning(
      "reports about blobs were lost: `leasehold import` registers blobs that the sidecar does not know",
      metadata: ["blobs": "\(lost)"])
  }
}

import DeliveryCore
import LeaseholdClientCore
import Primitives

/// Decides when the server is asked for its blobs, and passes them on no faster than the sidecar takes them.
package struct BlobListing: Sendable {
  package enum Ending: Hashable, Sendable {
    case complete
    /// The server or the sidecar could not be asked. Other findings cover that.
    case notBegun
    case broken(reason: String)
    /// The status was not 2xx.
    case refused(ServerAnswer)
    case compressed(encoding: String)

    var isAnswer: Bool {
      switch self {
      case .complete, .refused, .compressed: true
      case .notBegun, .broken: false
      }
    }
  }

  private enum Phase {
    case idle
    case asked
    case reading(BlobListReader)
    /// The outcome is known, and the rest of the answer is not wanted.
    case givenUp
  }

  /// How long the server may take for the next part of its answer.
  package static let partSeconds: Int64 = 300
  private static let maxMinutes: Int64 = 30
  private static let intervalMilliseconds: Int64 = 3_600_000
  private static let slowMilliseconds: Int64 = 60_000
  /// How long the first report of the disk waits for a list.
  private static let firstListMilliseconds: Int64 = 5_000
  /// With these, common servers say that they lack a route.
  private static let statusesWithoutRoute = [404, 405, 501]
  private static let retryRemedy = "see the server's log; the sidecar tries again by itself"

  private let cache: String
  private let needsCache: Bool
  private var startMilliseconds: Int64 = 0
  private var phase = Phase.idle
  private var unadopted: ArraySlice<BlobListReader.Blob> = []
  private var isReaderWaiting = false
  /// What the sidecar is told after the last adoption.
  private var closing: ListStage?
  private var pauses = Backoff(firstMilliseconds: 1_000, longestMilliseconds: 300_000)
  private var dueMilliseconds = Int64.min
  private var notBeforeMilliseconds = Int64.min
  private var heardMilliseconds: Int64 = 0
  private var lastProblem: CallbackReport.Problem?
  private var hasLastFailed = false
  /// See `BlobListReader.remarks`.
  private(set) var remarks: [CallbackReport.Problem] = []
  /// See `CallbackReport.listedBytes`.
  private(set) var listedBytes: Int64?
  private var firstStartMilliseconds: Int64?

  init(cache: String, needsCache: Bool) {
    self.cache = cache
    self.needsCache = needsCache
  }

  func problem(atMilliseconds now: Int64) -> CallbackReport.Problem? {
    let silence = now - heardMilliseconds
    guard case .reading = phase, !isReaderWaiting, silence > Self.slowMilliseconds else { return lastProblem }
    return .init("the server has sent nothing of GET /blobs for \(silence / 1_000) s", remedy: Self.retryRemedy)
  }

  /// Whether the first list, which may show that the wrong disk is measured, is still worth waiting for.
  func isFirstAwaited(atMilliseconds now: Int64) -> Bool {
    guard listedBytes == nil, lastProblem == nil else { return false }
    return now - (firstStartMilliseconds ?? now) < Self.firstListMilliseconds
  }

  mutating func request() { dueMilliseconds = .min }

  /// Returns whether to send the request now.
  mutating func begin(_ rules: inout CacheState, atMilliseconds now: Int64) -> Bool {
    guard case .idle = phase, now >= notBeforeMilliseconds, rules.isSubscribed else { return false }
    guard rules.needsListing || now >= dueMilliseconds, unadopted.isEmpty, !rules.hasAdoptions else { return false }
    closing = nil
    rules.forgetDeletions()
    rules.beginListing(atMilliseconds: now)
    phase = .asked
    startMilliseconds = now
    firstStartMilliseconds = firstStartMilliseconds ?? now
    dueMilliseconds = now + Self.intervalMilliseconds
    heardMilliseconds = now
    if !hasLastFailed { pauses.reset() }
    hasLastFailed = false
    return true
  }

  mutating func open(_ start: BlobListReader.Start) {
    if case .asked = phase { phase = .reading(BlobListReader(cache: cache, needsCache: needsCache, start)) }
  }

  mutating func take(_ bytes: [UInt8], atMilliseconds now: Int64) {
    isReaderWaiting = true
    guard case .reading(var reader) = phase else { return }
    guard now - startMilliseconds < Self.maxMinutes * 60_000 else {
      return giveUp(.init("GET /blobs has not ended within \(Self.maxMinutes) minutes", remedy: Self.retryRemedy))
    }
    var blobs: [BlobListReader.Blob] = []
    do {
      try reader.take(bytes, into: &blobs)
      phase = .reading(reader)
    } catch {
      giveUp(error)
    }
    unadopted = blobs[...]
  }

  /// Returns whether the reader goes on; nil while it has to wait, or does not ask.
  mutating func adopt(_ rules: inout CacheState, atMilliseconds now: Int64) -> Bool? {
    while let blob = unadopted.first {
      guard rules.adopt(blob.key, size: blob.sizeBytes, writtenMilliseconds: blob.writtenMilliseconds) else {
        return nil
      }
      unadopted.removeFirst()
    }
    guard isReaderWaiting else { return nil }
    isReaderWaiting = false
    heardMilliseconds = now
    if case .reading = phase { return true }
    return false
  }

  /// Returns it once for a list that is complete or given up, when the sidecar has all its blobs.
  mutating func takeClosing(_ rules: CacheState) -> ListStage? {
    guard case .idle = phase, unadopted.isEmpty, let isDelivered = rules.isListingDelivered else { return nil }
    let stage: ListStage? = closing.take()
    return isDelivered ? stage : nil
  }

  mutating func end(_ ending: Ending, atMilliseconds now: Int64) {
    defer { phase = .idle }
    notBeforeMilliseconds = now + pauses.firstMilliseconds
    guard case .reading(var reader) = phase else { return }
    switch ending {
    case .notBegun: request()
    case .broken(let reason):
      fail(.init("GET /blobs has failed: \(reason)", remedy: Self.retryRemedy), atMilliseconds: now)
    case .refused(let answer) where Self.statusesWithoutRoute.contains(answer.status):
      let reason = "the server has no route GET /blobs (status \(answer.status))"
      giveUp(.init(reason, remedy: "add it, or a blob whose upload was not reported never expires"))
    case .refused(let answer):
      let reason = CallOutcome.answered(answer).sentence(about: "GET /blobs")
      fail(.init(reason, remedy: Self.retryRemedy), atMilliseconds: now)
    case .compressed(let encoding):
      let reason = "the answer to GET /blobs is compressed with \(encoding.quotedStart)"
      giveUp(.init(reason, remedy: "send it as it is, as the header Accept-Encoding asks"))
    case .complete:
      do { try reader.finish() } catch { return fail(error, atMilliseconds: now) }
      closing = .end
      lastProblem = reader.unusableElements
      remarks = reader.remarks
      listedBytes = reader.sumBytes
    }
  }

  /// For trouble that may pass: the listing is repeated soon.
  mutating func fail(_ problem: CallbackReport.Problem, atMilliseconds now: Int64) {
    giveUp(problem)
    unadopted = []
    closing = nil
    if !hasLastFailed { dueMilliseconds = min(dueMilliseconds, now + pauses.nextMilliseconds()) }
    hasLastFailed = true
  }

  private mutating func giveUp(_ problem: CallbackReport.Problem) {
    closing = .absent
    lastProblem = problem
    remarks = []
    if case .reading = phase { phase = .givenUp }
  }
}

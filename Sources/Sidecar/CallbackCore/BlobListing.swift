import DeliveryCore
import LeaseholdClientCore
import Primitives
import SidecarCore

/// Decides when the server is asked for its blobs, and passes them on no faster than the sidecar takes them.
package struct BlobListing: Sendable {
  package enum Event: Sendable {
    case began(BlobListReader.Start)
    /// `readOn` answers it.
    case part([UInt8])
    case ended(Ending)
    /// The sidecar has not taken `closeList`.
    case closingFailed(reason: String)

    /// Whether it shows that the server works.
    var isAnswer: Bool {
      switch self {
      case .part, .ended(.complete), .ended(.refused), .ended(.compressed): true
      case .began, .closingFailed, .ended(.notBegun), .ended(.broken): false
      }
    }
  }

  /// Listed blobs, which get a lease if they have none.
  package struct Adoptions: Hashable, Sendable {
    package let blobs: [BlobListReader.Blob]
    /// The time since the list began. The sidecar keeps a size that was reported meanwhile.
    package let idleMilliseconds: Int64

    package func registration(of blob: BlobListReader.Blob) -> EntryRegistration {
      var registration: EntryRegistration = EntryRegistration(
        sizeBytes: Int64(blob.sizeBytes), idleMilliseconds: idleMilliseconds)
      if let written = blob.writtenMilliseconds { registration.set(writtenMilliseconds: max(0, written)) }
      return registration
    }
  }

  package enum Ending: Hashable, Sendable {
    case complete
    /// The server or the sidecar could not be asked. Other findings cover that.
    case notBegun
    case broken(reason: String)
    /// The status was not 2xx.
    case refused(ServerAnswer)
    case compressed(encoding: String)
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
  private static let blobsPerRound: Int = 1_000
  private static let filterBytes: Int = 1 << 20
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
  /// A round with some of the blobs is under way.
  private var isAdopting: Bool = false
  /// The list may have been made just before these deletions. Adopting such a blob would make an entry without a blob.
  private var deleted: KeyFilter = KeyFilter(bytes: filterBytes)
  /// The sidecar may have lost some of the adoptions.
  private var isInterrupted: Bool = false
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

  var hasAdoptions: Bool { !unadopted.isEmpty }
  private var isOver: Bool { if case .idle = phase { !hasAdoptions && !isAdopting } else { false } }

  mutating func request() { dueMilliseconds = .min }

  mutating func restart() {
    request()
    isInterrupted = true
  }

  mutating func noteDeletion(of key: Bytes) { if !isOver { deleted.insert(key) } }

  mutating func take(_ event: Event, at now: Int64) {
    switch event {
    case .began(let start): open(start)
    case .part(let bytes): take(bytes, atMilliseconds: now)
    case .ended(let ending): end(ending, atMilliseconds: now)
    case .closingFailed(let reason): failAdoptions(reason, at: now)
    }
  }

  mutating func advance(mayAsk: Bool, isStopping: Bool, at now: Int64, into actions: inout [CallbackAction]) {
    if isReaderWaiting, unadopted.count < Self.blobsPerRound {
      isReaderWaiting = false
      heardMilliseconds = now
      let isReading: Bool = if case .reading = phase { true } else { false }
      actions.append(.readOn(isReading && !isStopping))
    }
    guard isOver else { return }
    if let stage = closing.take(), !isInterrupted { actions.append(.closeList(stage)) }
    deleted.removeAll()
    guard mayAsk, now >= notBeforeMilliseconds, now >= dueMilliseconds else { return }
    begin(at: now)
    actions.append(.list)
  }

  private mutating func begin(at now: Int64) {
    isInterrupted = false
    phase = .asked
    startMilliseconds = now
    firstStartMilliseconds = firstStartMilliseconds ?? now
    dueMilliseconds = now + Self.intervalMilliseconds
    heardMilliseconds = now
    if !hasLastFailed { pauses.reset() }
    hasLastFailed = false
  }

  private mutating func open(_ start: BlobListReader.Start) {
    if case .asked = phase { phase = .reading(BlobListReader(cache: cache, needsCache: needsCache, start)) }
  }

  private mutating func take(_ bytes: [UInt8], atMilliseconds now: Int64) {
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
    unadopted = (Array(unadopted) + blobs)[...]
  }

  /// The blobs for the next round. Call `endAdoptions` after it.
  mutating func beginAdoptions(at now: Int64) -> Adoptions? {
    guard hasAdoptions else { return nil }
    let blobs: [BlobListReader.Blob] = unadopted.prefix(Self.blobsPerRound).filter { !deleted.mayContain($0.key) }
    unadopted = unadopted.dropFirst(Self.blobsPerRound)
    isAdopting = true
    return Adoptions(blobs: blobs, idleMilliseconds: now - startMilliseconds)
  }

  /// Adoptions are not repeated, so that a store that refuses new entries holds up no answer.
  mutating func endAdoptions(failure: String?, at now: Int64) {
    if exchange(&isAdopting, with: false), let failure { failAdoptions(failure, at: now) }
  }

  private mutating func failAdoptions(_ reason: String, at now: Int64) {
    let remedy: String = "the sidecar tries again by itself"
    fail(.init("the listed blobs cannot get their leases: \(reason)", remedy: remedy), atMilliseconds: now)
  }

  private mutating func end(_ ending: Ending, atMilliseconds now: Int64) {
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
  private mutating func fail(_ problem: CallbackReport.Problem, atMilliseconds now: Int64) {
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

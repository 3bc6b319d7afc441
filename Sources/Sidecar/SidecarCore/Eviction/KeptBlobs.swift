import Primitives

/// The entries of one cache whose evictions for space were cancelled, usually by a server's 409 or `keep`. A limit passes over
/// such an entry for a pause, which doubles with each cancel. It keeps only hashes of the keys.
package struct KeptBlobs: Sendable {
  private struct Blob {
    let generation: UInt64
    let sizeBytes: Int64
    let earlierCancelCount: Int
    let keptAtMilliseconds: Int64
    /// When a limit has evicted it again.
    var askedAtMilliseconds: Int64?
  }

  private static let pauses = Backoff(firstMilliseconds: 8_000, longestMilliseconds: 300_000)
  /// With the time for a walk, the pause ends within half a minute.
  private static let urgentPauseMilliseconds: Int64 = 20_000
  /// A blob that is asked for again counts as kept for this long, until the server has answered.
  private static let answerMilliseconds: Int64 = 10_000
  /// A server that refuses a blob this often is taken to mean it. That takes about a minute.
  private static let lastingCancelCount = 4
  private static let memoryMilliseconds: Int64 = 3_600_000

  /// A disk of the cache is below its hard mark.
  package var isUrgent = false
  private var blobs: [Int: Blob] = [:]

  package init() {}

  /// Takes a committed change of an entry. It may come twice.
  mutating func note(_ key: Bytes, before: EntryRecord, after: EntryRecord, at now: Int64) {
    guard case .evicting(_, .size) = before.state, after.state == .live else { return }
    let known = blobs[key.hashValue]
    guard known?.generation != after.generation else { return }
    guard !after.isNewerUpload(thanRegisteredAt: before.registeredAtMilliseconds) else {
      blobs[key.hashValue] = nil
      return
    }
    let isSameBlob = known?.generation == before.generation
    blobs[key.hashValue] = Blob(
      generation: after.generation, sizeBytes: after.sizeBytes,
      earlierCancelCount: isSameBlob ? (known?.earlierCancelCount ?? 0) + 1 : 0, keptAtMilliseconds: now)
  }

  /// Call it before these entries are evicted.
  package mutating func noteAsked(_ keys: some Sequence<Bytes>, at now: Int64) {
    guard !blobs.isEmpty else { return }
    for key in keys { blobs[key.hashValue]?.askedAtMilliseconds = now }
  }

  package func isPaused(_ key: Bytes, at now: Int64) -> Bool {
    guard !blobs.isEmpty, let blob = blobs[key.hashValue] else { return false }
    return isPaused(blob, at: now)
  }

  /// The paused blobs whose refusal may be a passing one.
  package func doubtfulBytes(at now: Int64) -> Int64 {
    let doubtful = blobs.values.lazy.filter {
      $0.earlierCancelCount + 1 < Self.lastingCancelCount && isPaused($0, at: now)
    }
    return doubtful.reduce(0) { $0 &+ $1.sizeBytes }
  }

  private func isPaused(_ blob: Blob, at now: Int64) -> Bool {
    let pause = Self.pauses.milliseconds(after: blob.earlierCancelCount)
    return now - blob.keptAtMilliseconds < min(pause, isUrgent ? Self.urgentPauseMilliseconds : .max)
  }

  /// All that is kept now. It also forgets old cancels.
  package mutating func amount(at now: Int64) -> EntryAmount {
    var amount = EntryAmount()
    var hasOld = false
    func isOld(_ blob: Blob) -> Bool { now - blob.keptAtMilliseconds >= Self.memoryMilliseconds }
    for blob in blobs.values {
      if isOld(blob) { hasOld = true }
      guard now - (blob.askedAtMilliseconds ?? now) < Self.answerMilliseconds else { continue }
      amount += EntryAmount(entries: 1, bytes: blob.sizeBytes)
    }
    if hasOld { blobs = blobs.filter { !isOld($0.value) } }
    return amount
  }
}

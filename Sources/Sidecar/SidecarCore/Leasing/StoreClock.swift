import Primitives

// The store clock: the time shared by all sidecars of one prefix, for stores whose leases do not keep their deadlines.
// One key holds it, and the elected evictor advances it. It never runs faster than real time, because each step is an
// interval that the evictor's own clock has measured between two of its writes. (That clock is monotonic and keeps
// running while the machine is suspended.) The store clock stands still while there is no evictor. No wall clock is
// used, so a host whose date is wrong evicts nothing early.
//
// Why an eviction by this clock is never early: A sidecar that places a marker knows a reading R of the clock,
// requested at the moment T of its own clock. It sets the deadline D = R + (now - T) + time, rounded up. The keeper
// evicts when the *committed* clock has reached D + leap. After R was read, the clock advanced in steps. Each step adds
// time that has passed since the step before, but two parts of it may have passed before R was read: the first step of
// a keeper (up to its longest step), and the time that one write was in progress (up to its longest delay; after a
// slower write, the next step counts from the answer). Both together are at most `leap`. So at least D - R has passed
// since T, which is at least `time` since the marker was placed.

/// The value of `StoreLayout.clock`.
package struct StoreClockRecord: Hashable, Sendable {
  package var milliseconds: Int64
  /// The most that the clock may have lagged behind real time at any moment, under any keeper so far. Never decreases.
  package var leapMilliseconds: Int64

  package init(milliseconds: Int64 = 0, leapMilliseconds: Int64 = 0) {
    self.milliseconds = milliseconds
    self.leapMilliseconds = leapMilliseconds
  }

  private static let formatVersion: UInt8 = 1

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 16)
    writer.writeByte(Self.formatVersion)
    writer.writeSigned(milliseconds)
    writer.writeSigned(leapMilliseconds)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.formatVersion else { throw .unknownVersion(UInt64(version)) }
    milliseconds = try reader.readSigned()
    leapMilliseconds = try reader.readSigned()
    guard milliseconds >= 0, milliseconds < Self.bound, (0...Self.maxLeapMilliseconds).contains(leapMilliseconds)
    else { throw .malformed(offset: reader.offset, "a store clock out of bounds") }
    try reader.finish()
  }

  /// Leaves room for adding any TTL without overflow.
  private static let bound = Int64.max / 4
  private static let maxLeapMilliseconds: Int64 = 3_600_000
}

/// A sidecar's estimate of the store clock. It is an upper bound, apart from the leap.
package struct StoreClockEstimate: Sendable {
  /// Store clock minus own clock. The lowest reading counts, because the store clock can only fall behind.
  private var offsetMilliseconds: Int64?
  private var readAtMilliseconds: Int64 = .min

  package init() {}

  /// Adds the result of a linearizable read that was sent at `issuedAt`.
  package mutating func note(_ record: StoreClockRecord, issuedAt: Int64) {
    let offset = record.milliseconds - issuedAt
    offsetMilliseconds = min(offset, offsetMilliseconds ?? offset)
    readAtMilliseconds = max(readAtMilliseconds, issuedAt)
  }

  /// Nil before the first reading.
  package func clock(at now: Int64) -> Int64? { offsetMilliseconds.map { now + $0 } }

  /// Whether the clock should be read again. An old reading is safe, but makes deadlines later than necessary.
  package func isOld(at now: Int64) -> Bool {
    offsetMilliseconds == nil || now - readAtMilliseconds >= Self.refreshMilliseconds
  }

  package static let refreshMilliseconds: Int64 = 30_000
}

/// Advances the store clock. Runs in the sidecar that is the elected evictor.
package struct StoreClockKeeper: Sendable {
  /// The committed clock, which decides about evictions.
  package private(set) var committed: StoreClockRecord
  package let tickMilliseconds: Int64
  /// Start of the next step, on the process's own clock.
  private var since: Int64

  package static let tickRange: ClosedRange<Int64> = 1_000...10_000

  /// Short windows need a finer clock, but each tick costs a write.
  package static func tick(shortestWindowMilliseconds window: Int64) -> Int64 {
    min(max(window / 4, tickRange.lowerBound), tickRange.upperBound)
  }

  /// `answeredAt` is the process's own time at which `record` arrived.
  package init(taking record: StoreClockRecord, answeredAt: Int64, tickMilliseconds: Int64) {
    self.tickMilliseconds = tickMilliseconds
    committed = record
    since = answeredAt
  }

  private var maxStep: Int64 { tickMilliseconds * 3 / 2 }
  private var maxDelay: Int64 { tickMilliseconds / 2 }

  /// The value to commit now.
  package func next(at now: Int64) -> StoreClockRecord {
    StoreClockRecord(
      milliseconds: committed.milliseconds + min(max(0, now - since), maxStep),
      leapMilliseconds: max(committed.leapMilliseconds, maxStep + maxDelay))
  }

  package mutating func note(_ record: StoreClockRecord, issuedAt: Int64, answeredAt: Int64) {
    committed = record
    since = answeredAt - issuedAt <= maxDelay ? issuedAt : answeredAt
  }

  /// Deadlines up to this moment have certainly passed. None have before this keeper's first step, which records its
  /// leap.
  package var reached: Int64 {
    committed.leapMilliseconds < maxStep + maxDelay
      ? .min : committed.milliseconds - committed.leapMilliseconds
  }
}

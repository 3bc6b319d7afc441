import Primitives

/// What a sidecar knows of one entry's lease.
package enum RenewalKnowledge: Hashable, Sendable {
  case renewed(RenewedLease)
  /// The entry lost its marker at this revision. Older information must not restore it.
  case lost(revision: Int64)

  package var revision: Int64 {
    switch self {
    case .renewed(let lease): lease.markerRevision
    case .lost(let revision): revision
    }
  }

  func isRenewal(upTo revision: Int64) -> Bool {
    guard case .renewed(let lease) = self else { return false }
    return lease.markerRevision <= revision
  }

  func isNewer(than lease: RenewedLease) -> Bool {
    if revision != lease.markerRevision { return revision > lease.markerRevision }
    guard case .renewed(let known) = self else { return false }
    return known.freshUntilMilliseconds > lease.freshUntilMilliseconds
  }
}

/// The knowledge of many keys, in 67 to 72 bytes each, without the keys themselves: a dictionary would take two to five
/// times as much. The slots never move; only their index is copied when the table grows.
package struct RenewalTable: Sendable {
  /// 56 bytes.
  fileprivate struct Slot: Sendable {
    var key = KeyMark()
    var size = CompactSize()
    var lease: LeaseID = 0
    var revision: Int64 = 0
    var freshUntilMilliseconds: Int64 = 0
    /// The granted milliseconds, with the last hit, the reporter and the flags in the lowest bits.
    var granted: Int64 = 0
    /// The window's milliseconds, with a flag and the generation in the lowest bits.
    var window: Int64 = 0
  }

  private var slots = ChunkedArray<Slot>()
  private var freeSlots: [UInt32] = []
  private var index = SlotIndex()

  package init() {}

  package var count: Int { index.count }

  package subscript(key: KeyMark) -> RenewalKnowledge? { slot(of: key).map { slots[$0].knowledge } }

  /// Begins to load what a search for this key reads first, and does not wait for it.
  func prefetch(_ key: KeyMark) { index.prefetch(key.indexHash) }

  package mutating func set(_ knowledge: RenewalKnowledge, for key: KeyMark) {
    slots[slot(of: key) ?? addSlot(for: key)] = Slot(key, knowledge)
  }

  /// What is known of the key. If that is a renewal which covers this hit, the time of the hit is noted.
  mutating func hit(_ key: KeyMark, at now: Int64) -> RenewalKnowledge? {
    guard let slot = slot(of: key) else { return nil }
    slots[slot].noteHit(at: now)
    return slots[slot].knowledge
  }

  /// The time of the last hit that the known renewal has covered; nil if there was none.
  func lastHit(_ key: KeyMark) -> Int64? { slot(of: key).flatMap { slots[$0].lastHit } }

  /// The last hit of each key that has one.
  func hits(at now: Int64) -> [CoalescedHits.Hit] {
    (0..<slots.count).compactMap { slot in slots[slot].lastHit.map { (slots[slot].key.check, now - $0) } }
  }

  package mutating func remove(_ key: KeyMark) {
    guard let slot = slot(of: key) else { return }
    index.remove(slot, hash: key.indexHash)
    freeSlots.append(UInt32(slot))
  }

  private func slot(of key: KeyMark) -> Int? { index.slot(of: key.indexHash) { slots[$0].key == key } }

  private mutating func addSlot(for key: KeyMark) -> Int {
    let slot = freeSlots.popLast().map(Int.init) ?? slots.count
    if slot == slots.count { slots.append(Slot()) }
    index.insert(slot, hash: key.indexHash)
    return slot
  }
}

// MARK: - Packing

extension RenewalTable.Slot {
  // The longest TTL is ten years, so times in milliseconds leave room for other things beside them.
  private static let grantedShift: Int64 = 23
  private static let hitShift: Int64 = 7
  private static let hitMask: Int64 = 0xffff
  private static let reporterShift: Int64 = 4
  private static let reporterMask: Int64 = 7
  /// The time from the window's beginning to the last hit is a floating-point number with so many significant bits.
  private static let hitDigits = 11
  private static let refsFlag: Int64 = 1
  private static let sizeFlag: Int64 = 2
  private static let ttlFlag: Int64 = 4
  private static let lostFlag: Int64 = 8
  private static let windowShift: Int64 = 21
  private static let writtenBehindFlag: Int64 = 1 << 20
  private static let generationMask: Int64 = (1 << 20) - 1

  fileprivate init(_ key: KeyMark, _ knowledge: RenewalKnowledge) {
    self.key = key
    revision = knowledge.revision
    guard case .renewed(let known) = knowledge else {
      granted = Self.lostFlag
      return
    }
    size = known.size
    lease = known.lease
    freshUntilMilliseconds = known.freshUntilMilliseconds
    granted = known.grantedMilliseconds << Self.grantedShift
    granted |= Int64(known.reporter.rawValue) << Self.reporterShift
    if known.hasRefs { granted |= Self.refsFlag }
    if known.lacksSize { granted |= Self.sizeFlag }
    if known.hasOwnTTL { granted |= Self.ttlFlag }
    // Nothing depends on the exact generation, so lives from the millionth on count as one.
    window = known.windowMilliseconds << Self.windowShift
    window |= Int64(min(known.generation, UInt64(Self.generationMask)))
    if known.isWrittenBehind { window |= Self.writtenBehindFlag }
  }

  private var windowBegin: Int64 { freshUntilMilliseconds - window >> Self.windowShift }

  fileprivate mutating func noteHit(at now: Int64) {
    guard now <= freshUntilMilliseconds else { return }
    let time = max(0, now - windowBegin)
    let exponent = Int64(max(0, Int64.bitWidth - time.leadingZeroBitCount - Self.hitDigits))
    let packed = exponent << Self.hitDigits | time >> exponent
    granted = granted & ~(Self.hitMask << Self.hitShift) | (packed & Self.hitMask) << Self.hitShift
  }

  fileprivate var lastHit: Int64? {
    if granted & Self.lostFlag != 0 { return nil }
    let packed = granted >> Self.hitShift & Self.hitMask
    return packed == 0 ? nil : windowBegin + (packed & (1 << Self.hitDigits - 1)) << (packed >> Self.hitDigits)
  }

  fileprivate var knowledge: RenewalKnowledge {
    if granted & Self.lostFlag != 0 { return .lost(revision: revision) }
    var known = RenewedLease(
      lease: lease, generation: UInt64(window & Self.generationMask), markerRevision: revision,
      issuedAtMilliseconds: windowBegin, windowMilliseconds: window >> Self.windowShift,
      grantedMilliseconds: granted >> Self.grantedShift)
    known.hasRefs = granted & Self.refsFlag != 0
    known.lacksSize = granted & Self.sizeFlag != 0
    known.hasOwnTTL = granted & Self.ttlFlag != 0
    known.reporter = Reporter(rawValue: UInt8(granted >> Self.reporterShift & Self.reporterMask)) ?? .http
    known.size = size
    known.isWrittenBehind = window & Self.writtenBehindFlag != 0
    return .renewed(known)
  }
}

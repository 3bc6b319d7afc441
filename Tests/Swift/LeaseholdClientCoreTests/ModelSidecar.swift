import LeaseholdClientCore
import Primitives

/// The sidecar as docs/reference/events.md describes it, for one subscriber.
struct ModelSidecar {
  struct Entry {
    var size: Int
    /// A number that changes with each upload.
    var registration: UInt64
    var eviction: DeletionOrder?
  }

  private(set) var entries: [Bytes: Entry] = [:]
  private(set) var unanswered: [UInt64: CacheEvent] = [:]
  /// The registration that each eviction is about, until the journal forgets it.
  private var evicted: [UInt64: UInt64] = [:]
  private var evictionOfCancel: [UInt64: UInt64] = [:]
  private var lastNumber: UInt64 = 0

  private mutating func nextNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  mutating func evict(_ key: Bytes, refs: [Bytes]?, isExplicit: Bool, at seconds: Int64) -> UInt64? {
    guard let entry = entries[key], entry.eviction == nil else { return nil }
    let number = nextNumber()
    var order = DeletionOrder(
      sequence: number, eviction: number, key: key, isExplicit: isExplicit, usedSeconds: seconds)
    order.refs = refs
    entries[key]?.eviction = order
    evicted[number] = entry.registration
    unanswered[number] = .delete(order)
    return number
  }

  mutating func rescue(_ key: Bytes, byHit: Bool) {
    guard var order = entries[key]?.eviction.take() else { return }
    order.sequence = nextNumber()
    evictionOfCancel[order.sequence] = order.eviction
    unanswered[order.sequence] =
      byHit && order.isExplicit ? .delete(order) : .notice(sequence: order.sequence, key: key)
  }

  mutating func take(_ report: CacheState.Report) {
    if let use = report.use { rescue(report.key, byHit: use == .hit) }
    if entries[report.key] == nil || report.use == .upload {
      entries[report.key] = Entry(size: report.use == .hit ? 0 : report.size, registration: nextNumber())
    }
  }

  func isDue(_ order: DeletionOrder) -> Bool {
    guard unanswered[order.sequence] != nil, let entry = entries[order.key] else { return false }
    return order.sequence == order.eviction ? entry.eviction == order : entry.registration == evicted[order.eviction]
  }

  mutating func take(_ answer: EventAnswer) {
    switch answer {
    case .acknowledge(let number):
      if let key = settle(number) { entries[key] = nil }
    case .keep(let number):
      if let key = settle(number) { rescue(key, byHit: false) }
    case .gone(let order):
      if entries[order.key]?.registration == evicted[order.eviction] { entries[order.key] = nil }
      _ = settle(order.sequence)
    case .postpone, .working, .kick: break
    }
  }

  /// Returns the key if this was a pending eviction.
  private mutating func settle(_ number: UInt64) -> Bytes? {
    if let eviction = evictionOfCancel[number] { evicted[eviction] = nil }
    guard case .delete(let order)? = unanswered.removeValue(forKey: number) else { return nil }
    return entries[order.key]?.eviction == order ? order.key : nil
  }
}

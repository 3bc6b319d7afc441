import LeaseholdClientCore
import Primitives

/// The calls to one server that wait or are open, and their order.
///
///     waiting ──take──▶ starting ──▶ sent ──▶ ended
///        ▲                  │          │
///        └── handed back ───┴──────────┘
///
/// An open call holds one of the `CallWindow`'s places. It is *starting* while a deletion is confirmed, or while an event of a CI
/// engine waits for its connection. A waiting call holds no place. The next call is the oldest that is not held up, from the
/// first of three lanes that has one. A call is held up by an open call about its subject, and by the deletion of a referrer.
struct CallQueue: Sendable {
  enum Lane: Int, CaseIterable, Sendable {
    /// So a server that hangs gets the same calls again.
    case handedBack
    /// Events that have failed before. They get at most half of the places while others wait.
    case repeated
    case fresh
  }

  struct Place: Sendable {
    /// Unlike a sequence number, it is never used again after a restore.
    let ticket: Int
    let call: Call
    let isRepeated: Bool
    /// See `CallWindow.note`.
    let rank: Int
    var begunAt: MonotonicTime
    var isStarting: Bool = true
    /// A restore has given its number to another event.
    var isVoid: Bool = false
    /// The sidecar forgets an eviction when its cancel is acknowledged, so these wait for the call's own answer.
    var cancels: [UInt64] = []
  }

  enum Turn: Sendable {
    case begin(Place)
    /// The server has kept a referrer of this blob, or has failed to delete it.
    case postpone(Call)
  }

  var window: CallWindow = CallWindow()
  private(set) var places: [Place] = []
  private var waiting: [UInt64: Call] = [:]
  /// By `Lane`.
  private var lanes: [SequenceSet] = Lane.allCases.map { _ in SequenceSet() }
  private var referrers: EvictedReferrers = EvictedReferrers()
  private var lastTicket: Int = 0
  private var wasLastRepeated: Bool = false

  var waitingCount: Int { waiting.count }
  var isEmpty: Bool { waiting.isEmpty && places.isEmpty }
  var isFull: Bool { places.count >= window.size }
  var hasStartingCall: Bool { places.contains { $0.isStarting } }

  func isOpen(_ sequence: UInt64) -> Bool { places.contains { $0.call.sequence == sequence && !$0.isVoid } }

  // MARK: Waiting calls

  /// An event that is delivered twice gets one call.
  mutating func add(_ call: Call, to lane: Lane) {
    guard waiting[call.sequence] == nil, !isOpen(call.sequence) else { return }
    waiting[call.sequence] = call
    lanes[lane.rawValue].insert(call.sequence)
    if lane != .handedBack, let deletion = call.deletion { referrers.add(deletion) }
  }

  /// Does nothing if the call is open.
  mutating func withdraw(_ sequence: UInt64) {
    if remove(sequence) != nil { referrers.remove(sequence) }
  }

  /// Drops the calls whose events will be delivered again. Their blobs hold up those that they refer to until then.
  mutating func dropWaiting(except isKept: (UInt64) -> Bool) {
    for sequence in waiting.keys.sorted() where !isKept(sequence) {
      if let deletion = remove(sequence)?.deletion { referrers.beginStay(deletion) }
    }
  }

  private mutating func remove(_ sequence: UInt64) -> Call? {
    guard let call = waiting.removeValue(forKey: sequence) else { return nil }
    for lane in lanes.indices { lanes[lane].remove(sequence) }
    return call
  }

  /// Returns true if the open call about this key keeps the event until its end.
  mutating func holdBack(cancel sequence: UInt64, of key: Bytes) -> Bool {
    guard let index = places.firstIndex(where: { $0.call.subject == key && !$0.isVoid }) else {
      referrers.endStay(of: key)
      return false
    }
    places[index].cancels.append(sequence)
    return true
  }

  /// Call it whenever the sidecar has had the time to repeat all failed events.
  mutating func ageStays() { referrers.noteKick() }

  /// Open calls keep their places, because they keep their connections.
  mutating func forgetEvents() {
    waiting = [:]
    lanes = Lane.allCases.map { _ in SequenceSet() }
    referrers = EvictedReferrers()
    for index in places.indices { places[index].isVoid = true }
  }

  // MARK: Places

  mutating func take(at now: MonotonicTime) -> Turn? {
    guard !isFull, !waiting.isEmpty, let (call, lane) = next() else { return nil }
    _ = remove(call.sequence)
    if let deletion = call.deletion, referrers.obstacle(to: deletion) == .staying {
      referrers.beginStay(deletion)
      return .postpone(call)
    }
    lastTicket += 1
    wasLastRepeated = lane == .repeated
    let place: Place = Place(
      ticket: lastTicket, call: call, isRepeated: wasLastRepeated, rank: places.count + 1, begunAt: now)
    places.append(place)
    return .begin(place)
  }

  private func next() -> (Call, Lane)? {
    if let handedBack = first(in: .handedBack) { return handedBack }
    if doRepeatedGoFirst { return first(in: .repeated) ?? first(in: .fresh) }
    return first(in: .fresh) ?? first(in: .repeated)
  }

  private var doRepeatedGoFirst: Bool {
    // With a single place, the two lanes take turns.
    if window.size == 1 { return !wasLastRepeated }
    let repeatedPlaces: Int = places.count { $0.isRepeated }
    return repeatedPlaces < window.size / 2
  }

  private func first(in lane: Lane) -> (Call, Lane)? {
    for sequence in lanes[lane.rawValue].sequences {
      guard let call = waiting[sequence], !places.contains(where: { $0.call.subject == call.subject }) else { continue }
      if call.deletion.flatMap(referrers.obstacle) != .pending { return (call, lane) }
    }
    return nil
  }

  mutating func noteSent(_ ticket: Int, at now: MonotonicTime) {
    guard let index = places.firstIndex(where: { $0.ticket == ticket }) else { return }
    places[index].isStarting = false
    places[index].begunAt = now
  }

  /// Frees the place. Call `end` next, unless it is void.
  mutating func vacate(_ ticket: Int) -> Place? {
    places.firstIndex { $0.ticket == ticket }.map { places.remove(at: $0) }
  }

  mutating func end(_ place: Place, with result: CallResult) {
    guard result != .handedBack else { return add(place.call, to: .handedBack) }
    guard let deletion = place.call.deletion else { return }
    let isStillEvicted: Bool = place.cancels.isEmpty
    let isVetoed: Bool = result == .kept && deletion.eviction == deletion.sequence
    if isStillEvicted, isVetoed || result == .failed {
      referrers.beginStay(deletion)
    } else {
      referrers.remove(deletion.sequence)
    }
  }
}

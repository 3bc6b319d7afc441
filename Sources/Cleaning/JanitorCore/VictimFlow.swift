import DeliveryCore
import Primitives
import SidecarCore

/// Takes the victims of a plan to their deletion, batch by batch. The store is asked about each batch first, because a hit or
/// a pin may have come since the plan.
struct VictimFlow: Sendable {
  private enum Batch {
    case none
    /// `aheadAt` is set if it was asked while the batch before it was still to be deleted.
    case asked(aheadAt: MonotonicTime?)
    case answered(Standings, aheadAt: MonotonicTime?)
  }

  /// An answer that was asked for earlier than this may lack a hit.
  private static let freshMilliseconds: Int64 = 200
  /// After this many batches in a row of which most entries stay, the store is asked about all entries.
  private static let maxRefusedBatches = 3
  /// While entries go or a limit is not kept, it is asked this often about the pinned ones. A pin may have ended.
  private static let pinPauseMilliseconds: Int64 = 5_000
  private static let pinShare: Int64 = 20
  /// A check that takes longer has waited for the store.
  private static let maxPinWorkMilliseconds: Int64 = 3_000

  private let batchCount: Int
  private var batch = Batch.none
  private var refusedBatches = 0
  /// The keys that the store is still to be asked about, and when that began.
  private var pinCheck: (keys: ArraySlice<Bytes>, begunAt: MonotonicTime)?
  private var afterPinCheck = Pause()

  init(batchCount: Int) { self.batchCount = batchCount }

  var hasBatch: Bool { if case .none = batch { false } else { true } }

  mutating func take(_ standings: Standings) {
    if case .asked(let aheadAt) = batch { batch = .answered(standings, aheadAt: aheadAt) }
  }

  /// Returns the entries that may be deleted now; nil if no answer is there.
  mutating func nextVictims(
    _ store: inout OwnSpace, _ contact: inout StoreContact, at now: MonotonicTime, into actions: inout [SpaceAction]
  ) -> [OwnSpace.Victim]? {
    if case .answered(_, let aheadAt?) = batch, aheadAt.advanced(byMilliseconds: Self.freshMilliseconds) < now {
      batch = .none
    }
    switch batch {
    case .asked: return nil
    case .none:
      ask(&store, &contact, isAhead: false, at: now, into: &actions)
      return nil
    case .answered(let standings, _):
      batch = .none
      let victims = store.confirm(standings)
      refusedBatches = 2 * victims.count < standings.entries.count ? refusedBatches + 1 : 0
      // The store can read while the janitor deletes. But an answer about references must not age.
      let asksAhead = store.rules.policy.emitRate == nil && !contact.mayHaveReferences
      if asksAhead { ask(&store, &contact, isAhead: true, at: now, into: &actions) }
      return victims
    }
  }

  private mutating func ask(
    _ store: inout OwnSpace, _ contact: inout StoreContact, isAhead: Bool, at now: MonotonicTime,
    into actions: inout [SpaceAction]
  ) {
    let keys = store.nextVictims(atMost: batchCount, at: now.milliseconds)
    guard !keys.isEmpty else { return }
    batch = .asked(aheadAt: isAhead ? now : nil)
    actions.append(contact.ask(about: keys, for: .victims, at: now))
  }

  // MARK: Pins

  /// The first keys of a check that is due.
  mutating func beginPinCheck(_ store: OwnSpace, at now: MonotonicTime) -> [Bytes]? {
    guard pinCheck == nil, afterPinCheck.isOver(at: now) else { return nil }
    let isOutdated = refusedBatches >= Self.maxRefusedBatches
    if isOutdated { refusedBatches = 0 }
    pinCheck = ((isOutdated ? store.ledger.keys : store.ledger.keysKnownAsPinned)[...], now)
    return continuePinCheck(hasStore: true, at: now)
  }

  /// The next keys; nil at the end of the check.
  mutating func continuePinCheck(hasStore: Bool, at now: MonotonicTime) -> [Bytes]? {
    guard let check = pinCheck.take() else { return nil }
    guard hasStore, !check.keys.isEmpty else {
      let begun = max(check.begunAt, now.advanced(byMilliseconds: -Self.maxPinWorkMilliseconds))
      afterPinCheck.begin(
        afterWorkSince: begun, share: Self.pinShare, atLeastMilliseconds: Self.pinPauseMilliseconds, at: now)
      return nil
    }
    pinCheck = (check.keys.dropFirst(JanitorRequest.maxKeys), check.begunAt)
    return Array(check.keys.prefix(JanitorRequest.maxKeys))
  }
}

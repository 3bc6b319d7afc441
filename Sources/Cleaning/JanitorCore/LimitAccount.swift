import DeliveryCore
import Primitives
import SidecarCore

/// Says which limits of one janitor are not kept, and what holds the space.
struct LimitAccount: Sendable {
  /// Other files are blamed at once only if a walk has confirmed the size of the entries.
  private enum Recount {
    case notNeeded
    case asked
    case done
  }

  private static let pauseMilliseconds: Int64 = 2_000

  private(set) var limits = LimitWatch()
  private(set) var notices: [JanitorCensus.Notice] = []
  /// What this janitor knows to be on its disk.
  private(set) var holders: [SpaceHolder] = []
  /// The part of that which counts towards its size limit.
  private var counted: [SpaceHolder] = []
  private var recount = Recount.notNeeded
  private var afterAccount = Pause()

  mutating func noteWalk() { if recount == .asked { recount = .done } }

  /// Returns whether the entries have to be counted again.
  mutating func wantsRecount(of store: OwnSpace?) -> Bool {
    guard recount == .notNeeded, limits.isExceeded, store?.kept?.isOutOfReach == true else { return false }
    recount = .asked
    return true
  }

  /// Returns whether a new account is due.
  mutating func measure(_ store: OwnSpace?, _ view: SidecarView, on disk: JanitorReport.Disk?, at now: MonotonicTime)
    -> Bool
  {
    let entryBytes = store?.ledger.totalBytes ?? view.entryBytes
    var measurement = LimitWatch.Measurement(disk: disk, countedBytes: entryBytes + view.nonEntryBytes)
    measurement.trustsOrderOfUse = store?.trustsOrderOfUse ?? view.trustsOrderOfUse
    let isConfirmed = store == nil || recount == .done
    measurement.isOutOfReach = isConfirmed && (store?.kept ?? view.kept)?.isOutOfReach == true
    let formerMarks = limits.marks
    limits.take(measurement, under: view.rules.policy, at: now.milliseconds)
    if !limits.isExceeded { recount = .notNeeded }
    guard afterAccount.isOver(at: now) || limits.marks != formerMarks else { return false }
    afterAccount.begin(milliseconds: Self.pauseMilliseconds, at: now)
    return true
  }

  /// `others` are the things in the place that are not entries.
  mutating func take(_ others: [SpaceHolder], in root: String, _ store: OwnSpace?, _ view: SidecarView) {
    let entries = Self.entries(of: root, store, view)
    holders = entries + others
    counted = view.nonEntryBytes > 0 ? holders : entries
  }

  mutating func explain(_ root: String, onDisk: [SpaceHolder]) {
    notices = limits.notices(about: root, counted: counted, onDisk: onDisk)
  }

  private static func entries(of root: String, _ store: OwnSpace?, _ view: SidecarView) -> [SpaceHolder] {
    guard let store else { return SpaceHolder.entries(of: root, bytes: view.entryBytes, kept: view.kept) }
    let bytes = store.ledger.totalBytes
    if store.waitsForReferences { return [waiting(root, bytes: bytes)] }
    return SpaceHolder.entries(of: root, bytes: bytes, kept: store.kept)
  }

  private static func waiting(_ root: String, bytes: Int64) -> SpaceHolder {
    SpaceHolder(
      "entries of \(root) whose references only the cluster knows", bytes: bytes,
      remedy: "a build can fail if a blob is deleted before the entries that refer to it: start the cluster again")
  }
}

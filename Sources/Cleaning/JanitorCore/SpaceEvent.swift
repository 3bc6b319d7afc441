import DeliveryCore
import Primitives
import References
import SidecarCore
import SpaceRule

/// What one janitor tells the `SpaceLoop`.
package enum SpaceEvent: Sendable {
  /// The view is nil until a separate janitor has heard its policy, and while its sidecar lacks the cache.
  case roundBegan(SidecarView?)
  case measured(Situation)
  /// By cache.
  case viewsRead([String: SidecarView])
  /// From the store, or from the sidecar's memory.
  case answered(Int, Standings)
  /// Another request than a `Question` has had no answer in time.
  case storeWasSlow
  case listed([ListedFile], isLast: Bool)
  case walkBegan
  case walkEnded
  /// Changes may have gone unreported.
  case ledgerIsStale
  /// Another directory has taken the path, so no plan may count the files of the former one.
  case folderReplaced
  case lockReleased
  /// See `SpaceStatus.wantsRanks`.
  case ranked(ReferenceRanks)
  /// What the place holds beside its entries.
  case accounted([SpaceHolder])
}

/// What has become of one entry. It causes no action, and comes by the million.
package enum LedgerNews: Sendable {
  case seen(SpaceLedger.Weight, firstUse: WallTime, laterUse: WallTime)
  case used(WallTime)
  /// A better time than the one from the file, be it an earlier one.
  case lastUsed(WallTime)
  case deletedForSpace(bytes: Int64)
  case gone
  case refused(WallTime)
}

/// What the `SpaceLoop` asks of a janitor. The actions of a step are carried out in their order.
package enum SpaceAction: Sendable {
  case place(PlaceAction)
  /// Send it to the store, and do not wait.
  case ask(Question)
  /// Answer it from the sidecar's memory, and forget that the store was asked.
  case recall(Question)
  /// The round has nothing else to do, and may rest until this answer is there.
  case rest(untilAnswer: Int)
  /// Read the views of the caches in `SpaceLoop.neighbours`.
  case readViews
  case wake(cache: String)
  case prune(cache: String, usedUntil: MonotonicTime)
  case log(String)
}

/// The actions that only a folder or an engine can carry out.
package enum PlaceAction: Sendable {
  /// Bring the ledger and the free space up to date.
  case prepare
  case measure
  /// Begin a scan as soon as may be. It fills the ledger.
  case rescan
  /// Fill the ledger at once, without the store.
  case walk
  /// Name the next files of a folder that the kernel does not report on.
  case list(isFirst: Bool)
  case delete(Deletions)
  /// `isUrgent`: a limit stays exceeded, so the answer is worth an effort.
  case account(isUrgent: Bool)
}

/// Asks for the `Standings` of some entries.
package struct Question: Sendable {
  package let number: Int
  package let keys: [Bytes]
  /// False if the answer only fills the ledger.
  package let decidesDeletions: Bool
  /// False if the janitor's own ranks pass uses and pins on. Naming the referrers of a whole cache takes very long.
  package let needsReferrers: Bool
}

package struct Deletions: Sendable {
  package let victims: [OwnSpace.Victim]
  /// The plan has met a disk that is short.
  package let skipsTrash: Bool
  package let isBeyondHardMark: Bool
  package let endsPlan: Bool
}

package struct ListedFile: Sendable {
  package let key: Bytes
  let weight: SpaceLedger.Weight
  let writtenAt: WallTime
  /// By all of its times.
  let usedAt: WallTime

  package init(_ key: Bytes, _ weight: SpaceLedger.Weight, writtenAt: WallTime, usedAt: WallTime) {
    self.key = key
    self.weight = weight
    self.writtenAt = writtenAt
    self.usedAt = usedAt
  }
}

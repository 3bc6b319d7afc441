import DeliveryCore
import Primitives
import SidecarCore
import SpaceRule

/// What stays the same for as long as a janitor runs.
package struct JanitorSetup: Sendable {
  let root: String
  package let hearing: OwnSpace.Hearing
  /// The sidecar is in this process.
  package var isHosted = true
  package var isDryRun = false
  /// The janitor takes its events and messages again after this many deletions.
  package var deletionsPerRound = 1

  package init(root: String, hearing: OwnSpace.Hearing) {
    self.root = root
    self.hearing = hearing
  }
}

/// What the sidecar knows of a cache without asking the store. A separate janitor has only the rules.
package struct SidecarView: Sendable {
  let rules: CacheRules
  /// The sidecar has given up on the cluster for now.
  package var isCutOff = false
  package var mayHaveOtherRoots = true
  /// See `SpacePlan.Store.nonEntryBytes`.
  package var nonEntryBytes: Int64 = 0
  package var buildCache = BuildCache.listed([])
  /// These three count while the sidecar decides.
  package var entryBytes: Int64 = 0
  package var kept: SpacePlan.Kept?
  package var trustsOrderOfUse = true

  package init(_ rules: CacheRules) { self.rules = rules }
}

/// A folder or an engine at this moment.
package struct Situation: Sendable {
  let disk: JanitorReport.Disk?
  /// The owner has agreed, and an engine is there.
  let mayDelete: Bool
  /// The first scan has been compared with the store.
  package var knowsStoredUses = true
  /// For how long the scan and its reports have been waiting for the store's next answer.
  package var unansweredMilliseconds: Int64 = 0
  package var isScanWalking = false
  /// Only a walk finds out whether they lead out of the folder.
  package var hasNewLinks = false
  package var hearsOwnUses = true
  /// False under `noatime`.
  package var recordsReads = true
  /// Whether a file without an entry is the cache's, by the last scan. Nil before the first.
  package var hasAdopted: Bool?
  /// The same by the settings.
  package var adopts = true

  package init(disk: JanitorReport.Disk?, mayDelete: Bool) {
    self.disk = disk
    self.mayDelete = mayDelete
  }
}

/// How one janitor stands after a step.
package struct SpaceStatus: Sendable {
  package internal(set) var duty = SpaceDuty.janitor
  /// The janitor decides what goes for space, and so has a ledger. That may change at any time.
  package internal(set) var isDeciding = false
  /// Nil unless the ledger is complete.
  package internal(set) var entryBytes: Int64?
  package internal(set) var needsWalk = false
  /// A plan waits for the ranks of the files of Bazel and Nix.
  package internal(set) var wantsRanks = false
  /// A limit cannot wait for the end of the first scan.
  package internal(set) var isShortWithoutOrder = false
  package internal(set) var doubtsOrderOfUse = false
  package internal(set) var isCutOff = false
  /// Until it ends, nothing waits for the store.
  package internal(set) var slowStore = Pause()
  /// The next round should follow at once.
  package internal(set) var hasUrgentWork = false
  /// Entries go from a disk that is short, and no rate holds them back.
  package internal(set) var isMakingRoom = false
  package internal(set) var isExceeded = false
  /// The next round should follow within seconds.
  package internal(set) var needsAttention = false
  package internal(set) var isAboveHardMark = false
  /// The limits that are not kept, for `doctor` and the log.
  package internal(set) var notices: [JanitorCensus.Notice] = []
  /// The youngest listed file that has a live entry. It shows that the folder is the cache's.
  package internal(set) var registeredKey: Bytes?

  package init() {}
}

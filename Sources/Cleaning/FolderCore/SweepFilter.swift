import Primitives

/// Tells the kernel's reports of a sweep (a backup, a scanner, `chown -R`) from those of use.
///
/// inotify does not say which process has opened a file. But a sweep has to list the folders to learn the names, and then
/// touches most files once, in the order of the listing. So the listing of the root begins a *round*, in which the first touch
/// of each file in a listed folder is held back. If the round turns out to be a sweep, these touches are dropped. Otherwise
/// they count as uses after all. A second touch is always a use, and so is every touch outside of a round.
///
/// A build may read everything in order too, as `ld *.o` does. Two signs tell it from a backup: it does not enter the trash,
/// which is a hidden folder, or it comes more often than nightly jobs do.
package struct SweepFilter: Sendable {
  package struct Touch: Sendable {
    package var folder: Int32
    /// The paths of the folder and the file below the root.
    package var folderPath: [UInt8]
    package var path: Bytes
    /// The file's path, or that of the directory that is its entry.
    package var entry: Bytes
    package var kind: FileTimes.Touch

    package init(folder: Int32, folderPath: [UInt8], path: Bytes, entry: Bytes, kind: FileTimes.Touch) {
      (self.folder, self.folderPath, self.path, self.entry, self.kind) = (folder, folderPath, path, entry, kind)
    }
  }

  /// How much the cache holds.
  package struct Extent: Hashable, Sendable {
    package var files = 0
    package var entries = 0

    package init(files: Int = 0, entries: Int = 0) { (self.files, self.entries) = (files, entries) }
  }

  package struct Sweep: Hashable, Sendable {
    package var from: Int64
    package var until: Int64
    /// 0 if the sweep is known only from the files' times.
    package var files: Int
    let kinds: UInt8

    /// False if it has only changed attributes.
    package var hasRead: Bool { kinds & FileTimes.Touch.access.bit != 0 }

    /// Whether the sweep may have set this time.
    package func explains(_ touch: FileTimes.Touch, at time: Int64) -> Bool {
      let tolerance = files > 0 ? EntryFacts.toleranceMilliseconds : 0
      return kinds & touch.bit != 0 && from - tolerance <= time && time <= until + tolerance
    }
  }

  private enum Stage {
    case undecided
    /// Most files were touched in order, but that may be a build's work.
    case ambiguous
    case sweep
  }

  private struct Round {
    var begunAt: Int64
    /// The time of the last first touch, or of the last new listing.
    var activeAt: Int64
    /// The number of the latest listing of each folder.
    var listings: [Int32: Int] = [:]
    var listingCount = 0
    /// The kinds of touches so far, by the hash of the file's path.
    var seen: [UInt64: UInt8] = [:]
    var entries: Set<UInt64> = []
    var touched = Extent()
    var folders: Set<Int32> = []
    var held: [Bytes] = []
    /// The kinds of touches that are held, by entry.
    var heldKinds: [Bytes: UInt8] = [:]
    var kindCounts = (access: 0, change: 0)
    var previous: (listing: Int, folderPath: [UInt8])?
    /// Steps from one first touch to the next since the last verdict, and those that follow the listings.
    var steps = 0
    var orderly = 0
    var hasEnteredTrash = false
    var stage = Stage.undecided

    var isSweep: Bool { stage == .sweep }
    var isOrderly: Bool { WalkOrder.isOrderly(orderly, of: steps) }

    /// The kinds that most files have had. A read during a `chown -R` is a use.
    var sweptKinds: UInt8 {
      (2 * kindCounts.access >= touched.files ? FileTimes.Touch.access.bit : 0)
        | (2 * kindCounts.change >= touched.files ? FileTimes.Touch.change.bit : 0)
    }
  }

  /// A sweep of a large cache is recognised after this many entries, so that they need not all be held.
  package static let manyEntries = 10_000
  /// With fewer folders, their order proves nothing, and that of the files decides.
  private static let fewFolders = 4
  /// A round without order is given up after this many steps.
  private static let doubtfulSteps = 32
  /// A recognised sweep is checked again after this many steps, because builds go on after it.
  private static let verdictSteps = 256
  /// Touches that are too few for a sweep are held only for this long without progress, so `cat` after `ls` shows soon.
  private static let shortHoldMilliseconds: Int64 = 10_000
  /// A sweep that is this active when the root is listed again is still under way.
  private static let activeMilliseconds: Int64 = 1_000
  private static let maxSweeps = 256
  /// A backup, a scanner and an indexer may each read everything once a day.
  private static let maxDailyReads = 3

  /// A round ends after this long without progress.
  package var quietMilliseconds: Int64
  /// The latest sweeps, the oldest first. The last one may still grow.
  package private(set) var sweeps: [Sweep] = []
  /// Whether a read of everything counts as use unless it enters the trash.
  package var expectsTrashVisit = false
  /// The time within which more than `maxDailyReads` reads of everything count as use.
  package var dayMilliseconds: Int64 = 0
  /// The end of the last read of everything that has counted as use.
  package private(set) var ambiguousAt: Int64?
  private var fullReads: [Int64] = []
  private var round: Round?

  package init(quietMilliseconds: Int64) { self.quietMilliseconds = quietMilliseconds }

  /// The wall time at which `pass` has something to do; nil if only an event changes anything.
  package var nextPassAt: Int64? {
    guard let round else { return nil }
    let isShort = round.touched.files < WalkOrder.minFiles && !round.held.isEmpty
    return round.activeAt + min(quietMilliseconds, isShort ? Self.shortHoldMilliseconds : .max)
  }

  /// Whether it is still open if this entry was used.
  package func isUndecided(_ entry: Bytes) -> Bool {
    round?.isSweep == false && round?.heldKinds[entry] != nil
  }

  package mutating func listed(_ folder: Int32, isRoot: Bool, _ all: Extent, at now: Int64, uses: inout [Bytes]) {
    pass(now, uses: &uses)
    if isRoot, !isUnderWay(all, at: now) {
      end(&uses)
      round = Round(begunAt: now, activeAt: now)
    }
    guard let number = round?.listingCount else { return }
    round?.listingCount += 1
    if round?.listings.updateValue(number, forKey: folder) == nil { round?.activeAt = now }
  }

  package mutating func enteredTrash(uses: inout [Bytes]) {
    round?.hasEnteredTrash = true
    if round?.stage == .ambiguous, !mayBeBuild { confirm(&uses) }
  }

  private var mayBeBuild: Bool {
    guard let round, !round.isSweep, round.sweptKinds == FileTimes.Touch.access.bit else { return false }
    let isLargeTree = round.touched.entries >= Self.manyEntries && round.folders.count >= Self.fewFolders
    return expectsTrashVisit && !round.hasEnteredTrash && !isLargeTree
      || fullReads.count { abs(round.begunAt - $0) < dayMilliseconds } >= Self.maxDailyReads
  }

  private func isUnderWay(_ all: Extent, at now: Int64) -> Bool {
    guard let round, round.steps > 0 || round.isSweep else { return false }
    return now - round.activeAt < Self.activeMilliseconds && round.isOrderly && 10 * round.touched.files < 9 * all.files
  }

  /// A file that is written during a round was not in the listing, so its next touch is not the sweep's.
  package mutating func written(_ path: Bytes) { round?.seen[Self.hash(path)] = .max }

  /// Drops the held touches of an entry that is gone. As a late use, they would register the entry again.
  package mutating func removed(_ entry: Bytes) { round?.heldKinds[entry] = nil }

  /// - Parameter isInOrder: whether these entries are in the order of a walk. Asked only if there are few folders.
  package mutating func touched(
    _ touch: Touch, _ all: Extent, at now: Int64, uses: inout [Bytes], isInOrder: ([Bytes]) -> Bool
  ) {
    pass(now, uses: &uses)
    guard var current = round.take() else { return uses.append(touch.entry) }
    if !Self.hold(touch, in: &current, at: now) { uses.append(touch.entry) }
    let verdict = Self.verdict(on: current, all, isInOrder)
    round = consume current
    switch verdict {
    case true?: if mayBeBuild { round?.stage = .ambiguous } else { confirm(&uses) }
    case false?: end(&uses)
    case nil: if round?.isSweep == true { noteSweep() }
    }
  }

  /// Must be called after `nextPassAt`. Times are those of the wall clock, which files have too.
  package mutating func pass(_ now: Int64, uses: inout [Bytes]) {
    guard let activeAt = round?.activeAt, let files = round?.touched.files else { return }
    if abs(now - activeAt) > quietMilliseconds {
      end(&uses)
    } else if files < WalkOrder.minFiles, now - activeAt > Self.shortHoldMilliseconds {
      release(&uses, dropping: 0)
    }
  }

  /// Returns false unless this is the first touch of its kind, in a folder that was listed.
  private static func hold(_ touch: Touch, in round: inout Round, at now: Int64) -> Bool {
    guard let listing = round.listings[touch.folder] else { return false }
    let (file, kind) = (hash(touch.path), touch.kind.bit)
    let kinds = round.seen[file] ?? 0
    guard kinds & kind == 0, !round.isSweep || round.sweptKinds & kind != 0 else { return false }
    round.seen[file] = kinds | kind
    if touch.kind == .access { round.kindCounts.access += 1 } else { round.kindCounts.change += 1 }
    if round.heldKinds[touch.entry] == nil { round.held.append(touch.entry) }
    round.heldKinds[touch.entry, default: 0] |= kind
    guard kinds == 0 else { return true }
    round.touched.files += 1
    if round.entries.insert(hash(touch.entry)).inserted { round.touched.entries += 1 }
    if round.folders.count < fewFolders { round.folders.insert(touch.folder) }
    if let previous = round.previous {
      round.steps += 1
      // A walk returns to a folder after it has been in those below.
      let isAbove = touch.folderPath.isEmpty || previous.folderPath.starts(with: touch.folderPath + [UInt8(ascii: "/")])
      if listing >= previous.listing || isAbove { round.orderly += 1 }
    }
    (round.previous, round.activeAt) = ((listing, touch.folderPath), now)
    return true
  }

  /// Whether the held touches are those of a sweep; nil while that is open.
  private static func verdict(on round: Round, _ all: Extent, _ isInOrder: ([Bytes]) -> Bool) -> Bool? {
    if round.isSweep { return round.steps < verdictSteps ? nil : round.isOrderly }
    if round.stage == .ambiguous { return true }
    if round.steps >= doubtfulSteps, 3 * round.orderly < 2 * round.steps { return false }
    let touched = round.touched
    let isMost = 3 * touched.files >= 2 * all.files && 2 * touched.entries >= all.entries
    guard touched.files >= WalkOrder.minFiles, touched.entries > 1, isMost || touched.entries >= manyEntries,
      round.isOrderly
    else { return nil }
    return round.folders.count >= fewFolders || isInOrder(round.held)
  }

  private mutating func confirm(_ uses: inout [Bytes]) {
    release(&uses, dropping: round?.sweptKinds ?? 0)
    if round?.isSweep == false, let from = round?.begunAt {
      sweeps =
        sweeps.suffix(Self.maxSweeps - 1) + [Sweep(from: from, until: from, files: 0, kinds: round?.sweptKinds ?? 0)]
    }
    round?.stage = .sweep
    round?.steps = 0
    round?.orderly = 0
    noteSweep()
  }

  private mutating func noteSweep() {
    guard let until = round?.activeAt, let files = round?.touched.files else { return }
    sweeps[sweeps.count - 1].until = until
    sweeps[sweeps.count - 1].files = files
  }

  private mutating func end(_ uses: inout [Bytes]) {
    if round?.stage == .ambiguous { ambiguousAt = round?.activeAt }
    if let round, round.stage != .undecided, round.sweptKinds == FileTimes.Touch.access.bit {
      fullReads = fullReads.suffix(Self.maxDailyReads - 1) + [round.begunAt]
    }
    release(&uses, dropping: round.map { $0.isSweep && $0.isOrderly ? $0.sweptKinds : 0 } ?? 0)
    round = nil
  }

  /// Ends the holds. An entry was used if it has had another kind of touch than these.
  private mutating func release(_ uses: inout [Bytes], dropping kinds: UInt8) {
    guard let held = round?.held, let heldKinds = round?.heldKinds else { return }
    uses += held.filter { heldKinds[$0, default: 0] & ~kinds != 0 }
    round?.held = []
    round?.heldKinds = [:]
  }

  private static func hash(_ path: Bytes) -> UInt64 { pathHash(path.array) }
}

extension FileTimes.Touch {
  var bit: UInt8 { self == .access ? 1 : 2 }
}

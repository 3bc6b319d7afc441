import FolderCore
import SystemCalls

/// Knows whether a janitor's folder is on the disk that has the cache's files, or is only its bare mount point.
package struct HomeDisk {
  /// Nil for a separate janitor, which remembers the disk only while it runs.
  private let file: MountFile?
  private var home: MountPlace?
  private var present: MountPlace?
  private var isStored: Bool
  private var wait: MountWait?
  /// The wall times at which a file must have arrived to show that the cache has moved here. No wait lies within them.
  package private(set) var timesOfMove: Range<Int64> = 0..<0
  /// The folder that was opened last has come with a mount. Nobody could use its files while it was away.
  package private(set) var hasArrived = false

  /// Changes nothing.
  package init(of root: FolderRoot, file: MountFile?) {
    self.file = file
    home = file?.place
    isStored = home != nil
    let hasRecord = isStored || file?.isEmpty == true
    follow(root)
    guard !hasRecord, let present else { return }
    if let listed = present.onMissingDisk(of: Mount.table("/etc/fstab") ?? []) {
      beginWait(for: listed, in: root, .record)
    } else if let unknown = present.onUnknownDisk, file?.wasCovered(root) == true {
      beginWait(for: unknown, in: root, .guess)
    }
  }

  package var isMissing: Bool { wait != nil }

  /// Whether a mark in the trash must tell the next wait that the files here have arrived during this one.
  package var needsBareMark: Bool { wait?.ground == .scan }

  /// Nil unless the disk is known to be missing.
  package func fault(in root: String) -> FolderError? {
    guard let wait, wait.ground != .guess, let home else { return nil }
    let farewell = file.map { "run `truncate -s 0 \($0.path.shellWord)`" } ?? "restart the janitor with --emptied"
    let mounting = present?.remedy(toReach: home) ?? "mount the disk"
    return FolderError(
      path: root, reason: "its disk is not mounted, so the entries on that disk keep their leases",
      remedy: "\(mounting); if it is gone for good, \(farewell)")
  }

  /// Takes the directory that is at the root's path now.
  mutating func follow(_ root: FolderRoot) {
    present = root.mountPlace(of: resolvedPath(root.path))
    hasArrived = false
    guard let present, let home else { return accept() }
    if present.isBare(insteadOf: home) {
      beginWait(for: home, in: root, home == home.awaited(at: present) ? .scan : .record)
    } else {
      hasArrived = isMissing || present.point != home.point
      accept()
    }
  }

  private mutating func beginWait(for place: MountPlace, in root: FolderRoot, _ ground: MountWait.Ground) {
    home = place
    wait = MountWait(ground, at: monotonicMilliseconds())
    let end = wallMilliseconds() + 1
    // The disk was recorded anew when it ended the former wait.
    let start = Trash.hasBareMark(in: root) ? file?.storedAtMilliseconds ?? end : 0
    timesOfMove = min(start, end)..<end
  }

  /// The cache is where the folder is now.
  package mutating func accept() {
    wait = nil
    guard let present, present != home else { return }
    home = present
    isStored = false
  }

  /// Takes the numbers of live entries without and with a file. That may end the wait.
  package mutating func noteScan(absentCount: Int, foundCount: Int, ttlMilliseconds: Int64) {
    let goesOn = wait?.goesOn(
      absentCount: absentCount, foundCount: foundCount, ttlMilliseconds: ttlMilliseconds, at: monotonicMilliseconds())
    guard goesOn == true, let present else { return accept() }
    guard wait?.ground != .scan else { return }
    wait?.ground = .scan
    home = home?.awaited(at: present)
    isStored = false
  }

  /// Whether the operator has emptied the file to end the wait.
  package var isGivenUp: Bool { isMissing && file?.isEmpty == true }

  /// Writes a place that is new. Returns why that has failed, or nil.
  package mutating func store() -> String? {
    let isSettled = wait == nil || wait?.ground == .scan
    guard !isStored, isSettled, let home, let file else { return nil }
    let failure = file.store(home)
    isStored = failure == nil
    return failure
  }
}

import DeliveryCore
import Glibc
import HostSupport
import Primitives

/// The last look before a deletion: at the kernel's latest reports, at the entry's times, and at the running processes.
extension Janitor {
  private typealias Removal = CacheDirectory.Removal

  private static let lookAgainMilliseconds: Int64 = 500
  /// Shorter than the time after which the sidecar sends an event again.
  private static let longestPatienceMilliseconds: Int64 = 20_000
  private static let leastPatienceMilliseconds: Int64 = 2_000

  /// How long an eviction waits for an entry that is busy. A backup has it open only for a moment.
  var busyPatienceMilliseconds: Int64 {
    guard !options.isDryRun else { return 0 }
    return min(Self.leastPatienceMilliseconds + 2 * (keeper?.quietMilliseconds ?? 0), Self.longestPatienceMilliseconds)
  }

  /// Tries the evictions of busy entries again.
  mutating func lookAgain(_ reply: inout JanitorReply, _ now: Int64) {
    guard !busy.isEmpty, conversation.isDue(conversation.lookedAgainAt, Self.lookAgainMilliseconds, at: now) else {
      return
    }
    conversation.lookedAgainAt = now
    keeper?.catchUp()
    for waiting in busy.sorted(by: { $0.key < $1.key }) { remove(waiting.value.event, &reply, now) }
  }

  func removeUnlessUsed(_ components: [[UInt8]], as name: String, for event: EvictEvent) -> CacheDirectory.Removal {
    let path = [UInt8](names: components)
    if ProgramFiles.isConfiguration(path: path) { return .leftOut("a file of the cache program's own") }
    return directory.remove(components, as: name) { status in
      let adopts = keeper?.options.adopts == true
      guard rules.hasDirectories ? status.isFolder : status.isFile else {
        // The entry may date from another `unit`. Without adoption, this is a sign of a wrong root or layout.
        return adopts
          ? .leftOut(Self.notAnEntry) : .refused(rules.hasDirectories ? "not a directory" : "not a regular file")
      }
      if rules.hasDirectories || adopts, directory.role(above: components, rules) != .open {
        return .leftOut(Self.notAnEntry)
      }
      if status.isFile, !rules.takes(file: path) { return .leftOut(Self.notAnEntry) }
      // It was reported as deleted, so the report was wrong, or this is a new one.
      if event.isDeletedByCache { return .used }
      let verdict =
        objection(to: event, at: path) ?? (status.isFile ? judge(file: path, status, event) : judge(path, event))
      if case .moved = verdict { keeper?.folder.watch?.willMove(path) }
      return verdict
    }
  }

  private static let notAnEntry = "not an entry by the folder's settings"

  private func judge(file path: [UInt8], _ status: stat, _ event: EvictEvent) -> Removal {
    if isUsed(FolderEntry(path, status), event) { return .used }
    return event.reason.isForDisuse && keeper?.isOpen(status) == true
      ? .busy : .moved(bytes: Int64(status.st_size), inodes: 1)
  }

  private func judge(_ path: [UInt8], _ event: EvictEvent) -> Removal {
    let walk = FolderWalk(directory, rules, from: path, watch: keeper?.folder.watch, collectsInodes: true)
    var found: FolderEntry?
    walk.forEach { if $0.path == path { found = $0 } }
    guard let entry = found, entry.isWhole else {
      return .leftOut(walk.firstProblem ?? (found == nil ? Self.notAnEntry : "it holds a mount or an excluded name"))
    }
    if isUsed(entry, event) { return .used }
    guard walk.inodes?.isDisjoint(with: OpenFiles(device: directory.device).inodes) == true else { return .busy }
    // The look has taken some time.
    keeper?.catchUp()
    return objection(to: event, at: path) ?? .moved(bytes: entry.sizeBytes, inodes: entry.inodes)
  }

  private func objection(to event: EvictEvent, at path: [UInt8]) -> Removal? {
    keeper?.objection(to: event, at: path).map { $0 == .used ? .used : .busy }
  }

  private func isUsed(_ entry: FolderEntry, _ event: EvictEvent) -> Bool {
    let trace = lastLook.trace(
      on: entry, after: max(event.registeredAtMilliseconds, event.lastUseMilliseconds), in: directory)
    keeper?.uses.noteLook(trace)
    return trace != .none
  }
}

import FolderCore
import Glibc
import Primitives
import SystemCalls

/// A process that holds a tool's lock.
struct LockHolder {
  /// In /proc/PID/stat, counted from the field after the name.
  private static let startTimeField = 19
  private static let maxStatusBytes = 4_096

  let id: Int32
  let name: String
  /// A wall time. It has not taken the lock before this.
  let startedAtMilliseconds: Int64

  /// Empty unless all holders are known. /proc hides those in other containers, and names none for some kinds of lock.
  static func all(of locks: [FolderPath], in root: FolderRoot) -> [LockHolder] {
    guard OpenFiles.seesMachine else { return [] }
    let files = ToolLocks.files(locks, in: root).compactMap { path in
      (try? root.status(path)).map { FileIdentity(device: root.mount.device, inode: $0.identity.inode) }
    }
    // `1: FLOCK ADVISORY WRITE 4711 fe:00:1234 0 EOF`. A process that waits has an arrow after the number.
    let ids = (Mount.table("/proc/locks") ?? []).compactMap { fields -> String? in
      let place = fields.firstIndex { OpenFiles.identity(numbers: $0).map(files.contains) == true }
      return place.flatMap { fields.contains("->") ? nil : fields[..<$0].last }
    }
    let holders = Set(ids).map { Int32($0).flatMap(LockHolder.init) }
    guard holders.allSatisfy({ $0 != nil }) else { return [] }
    return holders.compactMap(\.self).sorted { $0.startedAtMilliseconds < $1.startedAtMilliseconds }
  }

  /// Nil if the process has ended.
  private init?(id: Int32) {
    guard let status = try? WholeFile.read("/proc/\(id)/stat", maxBytes: Self.maxStatusBytes).get(),
      let open = status.firstIndex(of: UInt8(ascii: "(")), let close = status.lastIndex(of: UInt8(ascii: ")"))
    else { return nil }
    let fields = status[(close + 1)...].split(separator: UInt8(ascii: " "))
    let startField = fields.dropFirst(Self.startTimeField).first
    guard let ticks = startField.flatMap({ Int64(String(decoding: $0, as: UTF8.self)) }) else { return nil }
    var uptime = timespec()
    clock_gettime(CLOCK_BOOTTIME, &uptime)
    let bootedAt = wallMilliseconds() - Int64(uptime.tv_sec) * 1_000 - Int64(uptime.tv_nsec) / 1_000_000
    self.id = id
    name = String(decoding: status[(open + 1)..<close], as: UTF8.self)
    startedAtMilliseconds = bootedAt + ticks * 1_000 / Int64(sysconf(Int32(_SC_CLK_TCK)))
  }
}

/// A server or a long build must not hold a whole cache while the disk fills.
extension CacheFolder {
  /// A tool that is younger may not have opened all that it needs.
  private static let openingMilliseconds: Int64 = 3_000

  /// Whether the entry may go although its tool holds a lock.
  func mayPassLocks(_ facts: EntryFacts, pointers: [FolderPath]) -> Bool {
    let entry = facts.entry
    guard facts.request.isBeyondHardMark, let membership = entry.membership else { return false }
    // An environment's program loads files at any time, and keeps few of them open.
    guard membership.unit?.isOpenedEarly == true, !root.has(RunningProgram.signOfEnvironment, in: entry.path) else {
      return false
    }
    if membership.unit?.isUsedByLinks == true, !openFiles.knowsAllLinks { return false }
    let holders = LockHolder.all(of: membership.locks, in: root)
    guard let lockedAt = holders.first?.startedAtMilliseconds, let latest = holders.last?.startedAtMilliseconds else {
      return false
    }
    guard facts.nowMilliseconds - latest >= Self.openingMilliseconds else { return false }
    let ofPointers = pointers.compactMap { try? root.status($0) }.filter(\.isFile).map(root.times)
    let hasHeardAll = tracker?.completeSince.map { $0 < lockedAt } == true && facts.request.ledgerUseMilliseconds != nil
    let uses = ([entry.times] + ofPointers).map { times in
      hasHeardAll ? max(times.accessed, times.written) : times.lastUse(root.mount.recording) ?? .max
    }
    let reported = [facts.request.ledgerUseMilliseconds, facts.reportedUseMilliseconds].compactMap(\.self)
    return (uses + reported + [entry.lastUseByTimes]).allSatisfy { $0 < lockedAt }
  }

  /// The process whose lock has last kept an entry, as `uv (process 4711)`; nil if that is not known.
  package var lockHolder: String? {
    LockHolder.all(of: takenLocks, in: root).first.map { "\($0.name) (process \($0.id))" }
  }
}

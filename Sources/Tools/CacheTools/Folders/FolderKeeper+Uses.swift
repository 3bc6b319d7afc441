import CacheToolsCore
import DeliveryCore
import Glibc
import HostSupport
import Primitives
import SidecarCore

/// What a keeper remembers of the last uses, because an eviction may be under way while their reports are.
struct RecentUses {
  /// Longer than an eviction waits in the janitor.
  static let memoryMilliseconds: Int64 = 30_000
  private static let maxLooks: Int64 = 1_024

  /// Wall times, by the hash of the entry's path, in two generations.
  private var times: (new: [UInt64: Int64], old: [UInt64: Int64]) = ([:], [:])
  private var turnedAt: Int64 = 0
  private var looks: (all: Int64, touched: Int64) = (0, 0)
  /// Directories whose size has changed, and when each may be measured again.
  var unmeasured: [Bytes: Int64] = [:]
  var openFiles: (files: OpenFiles, validUntil: Int64)?

  mutating func note(_ path: [UInt8], at time: Int64) { times.new[pathHash(path)] = time }

  func lastUse(of path: [UInt8]) -> Int64? { times.new[pathHash(path)] ?? times.old[pathHash(path)] }

  mutating func forgetOld(at now: Int64) {
    if now - turnedAt >= Self.memoryMilliseconds { (times, turnedAt) = (([:], times.new), now) }
  }

  /// Counts the last looks of the janitor. Recent ones weigh more.
  mutating func noteLook(_ trace: LastLook.Trace) {
    looks = (looks.all + 1, looks.touched + (trace == .touched ? 1 : 0))
    if looks.all > Self.maxLooks { looks = (looks.all / 2, looks.touched / 2) }
  }

  /// See `FolderCensus.keptByTimes`.
  var keptByTimes: Int64 { Self.most(looks.touched, of: looks.all) }

  static func most(_ part: Int64, of all: Int64) -> Int64 { part >= WalkOrder.minFiles && 2 * part > all ? part : 0 }
}

/// Reports what the kernel has heard, and tells the janitor what it must not delete.
extension FolderKeeper {
  enum Objection {
    case used
    /// It is open, or was touched by what may yet turn out to be a sweep.
    case busy
  }

  /// The pause before a directory is measured again, or the processes are read again, as a multiple of the time it took.
  private static let measureShare: Int64 = 20
  private static let measureMilliseconds: Int64 = 1_000

  /// Turns the changes into news. Only the present state of an entry counts, so most temporary files are never registered.
  func collectChanges(at now: Int64) {
    guard let watch = folder.watch else { return }
    let (changes, wall, first) = (watch.changes, wallMilliseconds(), news.count)
    watch.changes = [:]
    uses.forgetOld(at: now)
    for (path, change) in changes {
      guard let key = folder.rules.key(of: path.array) else { continue }
      switch folder.directory.status(path.array) {
      case .success(let status) where folder.rules.hasDirectories ? status.isFolder : status.isFile:
        let isWritten = !change.isDisjoint(with: [.written, .removed])
        uses.note(path.array, at: wall)
        if status.isFolder, isWritten, uses.unmeasured[path] == nil { uses.unmeasured[path] = now }
        let size = status.isFile ? Int64(status.st_size) : 0
        news.append(FolderNews(key, status.isFile && isWritten ? .written : .opened, sizeBytes: size))
      case .failure(ENOENT), .failure(ENOTDIR):
        if change.contains(.removed) { news.append(FolderNews(key, .removed)) }
      case .success, .failure: break
      }
    }
    if news.count > first, let latest = news.last?.key { hear(.heard(count: news.count - first, latest: latest)) }
    measureDirectories(changedNow: changes, at: now)
  }

  /// A directory stays on the list until a measurement has come after its last write.
  private func measureDirectories(changedNow changes: [Bytes: FolderWatch.Change], at now: Int64) {
    for (path, notBefore) in uses.unmeasured where notBefore <= now {
      let begun = monotonicMilliseconds()
      measure(path.array)
      let pause = max(Self.measureMilliseconds, Self.measureShare * (monotonicMilliseconds() - begun))
      let isActive = uses.lastUse(of: path.array).map { wallMilliseconds() - $0 < pause } ?? false
      uses.unmeasured[path] = isActive || changes[path] != nil ? now + pause : nil
    }
  }

  /// Reports the size of an entry.
  func measure(_ path: [UInt8]) {
    guard let key = folder.rules.key(of: path) else { return }
    if folder.rules.hasDirectories {
      FolderWalk(folder.directory, folder.rules, from: path, watch: folder.watch).forEach { entry in
        if entry.isWhole, entry.path == path { news.append(FolderNews(key, .found, sizeBytes: entry.sizeBytes)) }
      }
    } else if case .success(let status) = folder.directory.status(path), status.isFile {
      news.append(FolderNews(key, .found, sizeBytes: Int64(status.st_size)))
    }
  }

  /// Whether the kernel has heard a use that this eviction does not know of. Call `catchUp` before.
  func objection(to event: EvictEvent, at path: [UInt8]) -> Objection? {
    guard let watch = folder.watch, event.reason.isForDisuse else { return nil }
    if watch.changes[Bytes(path)]?.isDisjoint(with: [.used, .written]) == false { return .used }
    if let used = uses.lastUse(of: path), used - LastLook.clockToleranceMilliseconds > event.lastUseMilliseconds {
      return .used
    }
    return watch.filter.isUndecided(Bytes(path)) ? .busy : nil
  }

  /// Whether a process had this file open a moment ago. The kernel has reported those that have opened it since.
  func isOpen(_ status: stat) -> Bool {
    guard folder.watch != nil else { return false }
    let now = monotonicMilliseconds()
    if now >= uses.openFiles?.validUntil ?? .min {
      let files = OpenFiles(device: status.st_dev)
      uses.openFiles = (files, now + max(Self.measureMilliseconds, Self.measureShare * (monotonicMilliseconds() - now)))
    }
    return uses.openFiles?.files.inodes.contains(UInt64(status.st_ino)) ?? false
  }

  /// The inodes of an average entry; nil for directories of which none has been seen yet.
  var inodesPerEntry: Int64? {
    guard folder.rules.hasDirectories else { return 1 }
    if let watch = folder.watch, watch.extent.entries > 0 {
      return Int64((watch.extent.files + watch.folderCount) / watch.extent.entries)
    }
    return result.flatMap { $0.entries > 0 ? $0.inodes / $0.entries : nil }
  }
}

extension EvictionReason {
  /// Whether a use would have prevented the eviction. The others were asked for.
  var isForDisuse: Bool { self == .expired || self == .size }
}

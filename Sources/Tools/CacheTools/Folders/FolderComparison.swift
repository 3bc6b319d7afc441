import CacheToolsCore
import DeliveryCore
import Glibc
import HostSupport
import Primitives
import SidecarCore

/// One comparison of a folder with its entries, in short steps. It reads the entries, walks the folder, and reads the entries
/// again if some had no file. Only differences go to the sidecar.
final class FolderComparison {
  /// How old an unknown file is taken to be.
  enum Age {
    /// By its last read or write.
    case byUse
    /// Also by its last change: a restored or copied file has old times, but has only just arrived.
    case byArrival
    case new
  }

  struct Result {
    var entries: Int64 = 0
    var bytes: Int64 = 0
    var inodes: Int64 = 0
    var known: Int64 = 0
    var absent: Int64 = 0
    var unreadable = 0
    var firstProblem: String?
    /// Known entries that only their access or change times have renewed.
    var touched: Int64 = 0
    /// What has been unused for its TTL, or is being evicted.
    var due: (entries: Int64, bytes: Int64) = (0, 0)
  }

  private enum Phase {
    case reading(after: Bytes)
    case walking(FolderWalk)
    case forgetting(after: Bytes)
    case done
  }

  private struct Known {
    var sizeBytes: Int64
    var usedUntilMilliseconds: Int64
    var isLive: Bool
    var isDue: Bool
  }

  private static let namesPerStep = 512
  /// The report of a file that is younger may still be under way.
  private static let reportMilliseconds: Int64 = 5_000

  private(set) var result = Result()
  private let folder: KeptFolder
  private let age: Age
  private let begunAtMilliseconds = wallMilliseconds()
  private let recording: FileTimes.Recording
  private var phase = Phase.reading(after: Bytes())
  /// The entries that the walk has not met yet, by the hash of their paths.
  private var known: [UInt64: Known] = [:]
  private var liveCount = 0
  /// Whether the file of a live entry was found, which proves root and layout.
  private var isProven: Bool

  init(_ folder: KeptFolder, age: Age, expectedEntries: Int) {
    (self.folder, self.age) = (folder, age)
    recording = FileTimes.Recording(ofFolder: folder.directory.root)
    isProven = folder.isCertain
    known.reserveCapacity(expectedEntries)
  }

  var isDone: Bool { if case .done = phase { true } else { false } }

  /// Whether it changes entries. With a wrong root or layout, it would forget what is in use, and adopt other files.
  var adopts: Bool { folder.adopts && (isProven || liveCount < RootEvidence.fewEntries) }

  /// After an error, the next step is the same one.
  func step(_ ledger: FolderLedger, into news: inout [FolderNews]) throws(FolderLedger.Failure) {
    switch phase {
    case .reading(let after):
      let page = try ledger.ask(.entries(after: after))
      for entry in page.entries { remember(entry) }
      guard page.next.isEmpty else { return phase = .reading(after: page.next) }
      folder.watch?.beginWalk()
      phase = .walking(FolderWalk(folder.directory, folder.rules, watch: folder.watch))
    case .walking(let walk):
      guard let policy = ledger.policy else { preconditionFailure("the entries have come with a policy") }
      for _ in 0..<Self.namesPerStep {
        switch walk.step() {
        case .entry(let entry): if entry.isWhole { compare(entry, policy, &news) }
        case .nothing: break
        case .end: return end(walk)
        }
      }
    case .forgetting(let after):
      let page = try ledger.ask(.entries(after: after))
      for entry in page.entries where entry.isLive && isAbsent(entry.key) {
        result.absent += 1
        if adopts { news.append(FolderNews(entry.key, .absent)) }
      }
      phase = page.next.isEmpty ? .done : .forgetting(after: page.next)
    case .done: break
    }
  }

  private func remember(_ entry: FolderAnswer.Entry) {
    guard !CarriedReferences.isCarrier(entry.key), let path = folder.rules.path(of: entry.key) else { return }
    known[pathHash(path)] = Known(
      sizeBytes: entry.sizeBytes, usedUntilMilliseconds: entry.usedUntilMilliseconds, isLive: entry.isLive,
      isDue: entry.isDue)
    guard entry.isLive else { return }
    liveCount += 1
    if folder.adopts, !isProven, case .success = folder.directory.status(path) { isProven = true }
  }

  private func end(_ walk: FolderWalk) {
    folder.watch?.endWalk()
    result.unreadable += walk.unreadable
    result.firstProblem = walk.firstProblem ?? result.firstProblem
    phase = known.values.contains(where: \.isLive) ? .forgetting(after: Bytes()) : .done
  }

  private func isAbsent(_ key: Bytes) -> Bool {
    guard let path = folder.rules.path(of: key), known[pathHash(path)]?.isLive == true,
      case .failure(let code) = folder.directory.status(path)
    else { return false }
    return code == ENOENT || code == ENOTDIR
  }

  private func compare(_ entry: FolderEntry, _ policy: CachePolicy, _ news: inout [FolderNews]) {
    guard let known = known.removeValue(forKey: pathHash(entry.path)) else { return adopt(entry, policy, &news) }
    count(entry, isKnown: true, isDue: known.isDue)
    // The janitor takes its own last look at what is being evicted.
    guard adopts, known.isLive else { return }
    let trace = trace(on: entry, after: known.usedUntilMilliseconds)
    guard trace != .none || entry.sizeBytes != known.sizeBytes, let key = key(of: entry) else { return }
    if trace == .touched { result.touched += 1 }
    if trace != .none { news.append(FolderNews(key, .touched)) }
    if entry.sizeBytes != known.sizeBytes { news.append(FolderNews(key, .found, sizeBytes: entry.sizeBytes)) }
  }

  /// A touch that the kernel has reported is left to the filter, because a sweep may be under way.
  private func trace(on entry: FolderEntry, after lastUse: Int64) -> LastLook.Trace {
    let trace = folder.lastLook.trace(on: entry, after: lastUse, in: folder.directory)
    guard trace == .touched, let watch = folder.watch else { return trace }
    watch.catchUp()
    if watch.filter.isUndecided(Bytes(entry.path)) { return .none }
    return folder.lastLook.trace(on: entry, after: lastUse, in: folder.directory)
  }

  private func adopt(_ entry: FolderEntry, _ policy: CachePolicy, _ news: inout [FolderNews]) {
    guard let key = key(of: entry) else { return noteKeyless(entry) }
    guard policy.owns(key) else { return }
    let now = wallMilliseconds()
    let used = folder.settings.ignoresTimes ? entry.times.written : entry.times.lastUse(recording) ?? now
    let idle =
      switch age {
      case .byUse: max(0, now - used)
      case .byArrival: max(0, now - max(used, entry.times.changed))
      case .new: Int64(0)
      }
    let isYoung = entry.times.changed > begunAtMilliseconds - (adopts ? 0 : Self.reportMilliseconds)
    count(
      entry, isKnown: isYoung,
      isDue: idle >= policy.ttlMilliseconds(for: key) && !policy.pins(key))
    if adopts { news.append(FolderNews(key, .found, sizeBytes: entry.sizeBytes, idleMilliseconds: idle)) }
  }

  /// In other layouts, a file without a key belongs to the cache's program.
  private func noteKeyless(_ entry: FolderEntry) {
    guard folder.rules.layout == .plain else { return }
    result.unreadable += 1
    result.firstProblem =
      result.firstProblem ?? "\(folder.directory.shown(entry.path)): a key has at most \(Limits.maxCacheKeyBytes) bytes"
  }

  private func count(_ entry: FolderEntry, isKnown: Bool, isDue: Bool) {
    result.entries += 1
    result.bytes += entry.sizeBytes
    result.inodes += entry.inodes
    if isKnown { result.known += 1 }
    if isDue { result.due = (result.due.entries + 1, result.due.bytes + entry.sizeBytes) }
  }

  private func key(of entry: FolderEntry) -> Bytes? {
    folder.rules.key(of: entry.path) {
      folder.directory.withParent(of: entry.path.names) { parent, name in
        (try? CacheWalk.head(of: name, in: parent, maxBytes: JanitorLayout.headBytes)) ?? []
      } orElse: { _ in
        []
      }
    }
  }
}

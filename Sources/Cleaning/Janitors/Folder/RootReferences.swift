import DeliveryCore
import FolderCore
import Primitives
import SidecarCore
import SystemCalls

/// Tells the sidecar what the results of Bazel and the narinfo files of Nix in a folder name. The keys show which files
/// these are, so a folder without such keys causes no read and no request.
///
/// It stores nothing itself. The record of an action has references once they are read, and each scan asks for the others.
final class RootReferences {
  /// Why an action is to be read.
  private enum Cause {
    /// A client has just written it, which is a use.
    case written
    case found
  }

  private static let actionsPerStep = 256
  private static let maxRequestBytes = 256 << 10
  /// A copy or a proxy may bring an action before its blobs. They get this long, or a quarter of a short TTL.
  private static let patienceMilliseconds: Int64 = 60_000
  private static let probeMilliseconds: Int64 = 2_000

  /// The kinds that the janitor reads under the present policy.
  private(set) var kinds: Set<ActionKind> = []
  /// Why the sidecar has taken no references since the last scan began.
  private(set) var refusal: String?
  /// The actions whose references are unknown because a file cannot be read, with the reasons.
  private(set) var unreadable: [ActionKind: [Bytes: String]] = [:]
  private let index: IndexClient
  /// Whether an action without its blobs is evicted. A janitor that adopts nothing also ends no entry by itself.
  private let evicts: Bool
  private var ttlMilliseconds = CachePolicy.defaultTTLMilliseconds
  private var written: Set<Bytes> = []
  private var found: [Bytes] = []
  /// Registered actions that may never have been read.
  private var doubtful: [Bytes] = []
  /// Actions that lack a blob, with the monotonic time of their last chance.
  private var incomplete: [Bytes: Int64] = [:]
  private var probes = Interval()
  /// The doubtful actions about which the sidecar is being asked.
  private var asked: [Bytes] = []
  /// The actions that have been read, and the requests about them that have no answer yet.
  private var reading: (keys: [Bytes], cause: Cause, requests: ArraySlice<[ReferenceNews]>)?
  private var sentQuestion: StoreRequest?
  private var sentNews: StoreRequest?

  init(_ index: IndexClient, evicts: Bool) {
    self.index = index
    self.evicts = evicts
  }

  /// Whether actions that a scan has found are still to be read.
  var hasBacklog: Bool {
    let hasUnread = !found.isEmpty || !doubtful.isEmpty
    let awaitsAnswer = !asked.isEmpty || reading?.cause == .found
    return hasUnread || awaitsAnswer
  }

  var hasFreshActions: Bool { !written.isEmpty || reading?.cause == .written }
  /// The monotonic time at which `work` has something to do again without news.
  var nextWorkAt: Int64? { incomplete.values.min() }

  /// Returns whether files have to be read that the last scan has passed over. With the setting `refs`, the sidecar reads
  /// the files itself, unless they are on an attached machine.
  func follow(_ policy: CachePolicy, isAttached: Bool) -> Bool {
    let isJanitorsJob = policy.findsActionsByKey || isAttached
    let former = exchange(&kinds, with: Set(ActionKind.allCases.filter { isJanitorsJob && policy.reads($0) }))
    ttlMilliseconds = policy.ttlMilliseconds
    for kind in former.subtracting(kinds) { unreadable[kind] = nil }
    return !kinds.isSubset(of: former)
  }

  func isAction(_ key: Bytes) -> Bool {
    if case .action(let kind)? = ReferenceRole(key) { kinds.contains(kind) } else { false }
  }

  /// Whether this is an action, or may be a tree that one names.
  func mayBeRead(_ key: Bytes) -> Bool { ReferenceRole(key).map { kinds.contains($0.kind) } == true }

  /// Whether an action of this folder may refer to the key.
  func mayBeNeeded(_ key: Bytes) -> Bool {
    ReferenceRole(key).map { $0.mayBeNeeded && kinds.contains($0.kind) } == true
  }

  /// Whether an action that cannot be read may refer to the key.
  func mayBeNeededByUnreadable(_ key: Bytes) -> Bool {
    guard !unreadable.isEmpty, let role = ReferenceRole(key), role.mayBeNeeded else { return false }
    return unreadable[role.kind].map { $0[key] == nil } == true
  }

  // MARK: News

  func beginScan() { refusal = nil }

  /// Takes news that the sidecar has got, so that their entries exist.
  func note(reported news: ArraySlice<JanitorNews>) {
    for one in news where one.kind != .opened && isAction(one.key) {
      switch one.kind {
      case .written: written.insert(one.key)
      case .found: found.append(one.key)
      case .removed, .absent: forgetFailure(of: one.key)
      case .opened, .touched, .loggedRead, .loggedWrite: break
      }
    }
  }

  /// Takes a file that a walk has found. `isNew`: it may have been written since it was last read.
  func note(walked key: Bytes, isNew: Bool) {
    guard isAction(key) else { return }
    if isNew { found.append(key) } else { doubtful.append(key) }
  }

  // MARK: Reading

  /// Reads and reports until `end`. After an error, the next call goes on with the same actions.
  ///
  /// While a scan walks, only new uploads are read: another read could set an access time that the scan takes for a use.
  func work(on files: ActionFiles, isWalking: Bool, until end: Int64) throws(IndexClient.Failure) {
    retry(in: files, at: monotonicMilliseconds())
    do throws(IndexClient.Failure) {
      try sendReading()
      while hasFreshActions || hasBacklog && !isWalking {
        if hasFreshActions { try readWritten(files) }
        if !isWalking { try readBacklog(files) }
        if monotonicMilliseconds() >= end { break }
      }
    } catch .refused(let reason) {
      refusal = reason
      written = []
      found = []
      doubtful = []
      asked = []
    }
  }

  private func retry(in files: ActionFiles, at now: Int64) {
    for (key, lastChance) in incomplete where lastChance <= now {
      incomplete[key] = nil
      found.append(key)
    }
    guard !unreadable.isEmpty, probes.restart(after: Self.probeMilliseconds, at: now) else { return }
    // The same rights keep most of them from being read, so one attempt stands for all.
    for (kind, failures) in unreadable {
      guard let key = failures.keys.randomElement() else { continue }
      if case .failed = files.reading(of: key) { continue }
      found += failures.keys
      unreadable[kind] = nil
    }
  }

  private func readWritten(_ files: ActionFiles) throws(IndexClient.Failure) {
    let keys = Array(written.prefix(Self.actionsPerStep))
    written.subtract(keys)
    try read(keys, .written, in: files)
  }

  private func readBacklog(_ files: ActionFiles) throws(IndexClient.Failure) {
    if found.isEmpty, asked.isEmpty {
      asked = doubtful.suffix(JanitorRequest.maxKeys)
      doubtful.removeLast(asked.count)
    }
    if !asked.isEmpty { found += try index.poll(.unreadActions(asked), &sentQuestion).entries.map(\.key) }
    asked = []
    let keys = Array(found.suffix(Self.actionsPerStep))
    found.removeLast(keys.count)
    try read(keys, .found, in: files)
    if !hasBacklog {
      found = []
      doubtful = []
    }
  }

  private func news(about key: Bytes, _ cause: Cause, in files: ActionFiles) -> [ReferenceNews] {
    forgetFailure(of: key)
    guard isAction(key), let changedAt = files.changedAt(key) else { return [] }
    var mayEvict: Bool { evicts && files.isPlaceOfBlobs(of: key) }
    switch files.reading(of: key) {
    case .found(let refs, let parts, let blobs):
      if let absent = blobs.first(where: files.lacks), mayEvict {
        return end(key, changedAt: changedAt, because: ActionReading.reason(absent: absent))
      }
      return parts.map(ReferenceNews.part) + [.action(key, refs: refs, isUse: cause == .written)]
    case .useless(let reason): return mayEvict ? end(key, changedAt: changedAt, because: reason) : []
    case .notAnAction: return [.plain(key)]
    case .failed(let reason):
      if let kind = ReferenceRole(key)?.kind { unreadable[kind, default: [:]][key] = reason }
      return []
    }
  }

  /// A client uploads nothing while the action is there, so only its eviction repairs the cache.
  private func end(_ key: Bytes, changedAt: Int64, because reason: String) -> [ReferenceNews] {
    let patience = min(Self.patienceMilliseconds, ttlMilliseconds / 4)
    let age = wallMilliseconds() - changedAt
    guard abs(age) < patience else { return [.useless(key, reason: reason)] }
    incomplete[key] = monotonicMilliseconds() + patience - age
    return []
  }

  private func forgetFailure(of key: Bytes) {
    incomplete[key] = nil
    guard !unreadable.isEmpty, let kind = ReferenceRole(key)?.kind else { return }
    unreadable[kind]?[key] = nil
    if unreadable[kind]?.isEmpty == true { unreadable[kind] = nil }
  }

  private func read(_ keys: [Bytes], _ cause: Cause, in files: ActionFiles) throws(IndexClient.Failure) {
    var requests: [[ReferenceNews]] = []
    var bytes = Self.maxRequestBytes
    for one in keys.flatMap({ news(about: $0, cause, in: files) }) {
      if bytes >= Self.maxRequestBytes || requests.last?.count == JanitorRequest.maxKeys {
        requests.append([])
        bytes = 0
      }
      requests[requests.count - 1].append(one)
      bytes += one.bytes
    }
    reading = (keys, cause, requests[...])
    try sendReading()
  }

  /// After a failure the files are read again, because they may change during an outage.
  private func sendReading() throws(IndexClient.Failure) {
    while let request = reading?.requests.first {
      do { try index.poll(.references(request), &sentNews) } catch {
        if case .pending = error { throw error }
        if let failed = reading.take() {
          if failed.cause == .written { written.formUnion(failed.keys) } else { found += failed.keys }
        }
        throw error
      }
      reading?.requests.removeFirst()
    }
    reading = nil
  }
}

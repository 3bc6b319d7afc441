import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import References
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
  private static let probeMilliseconds: Int64 = 2_000

  private(set) var known: KnownActions
  /// False where the setting `refs` has the sidecar read the files itself. The janitor then adds only what comes later.
  private(set) var isOnlyReader = true
  /// Whether the folder has had a file with the key of an action.
  private(set) var hasActions = false
  /// Why the sidecar has taken no references since the last scan began.
  private(set) var refusal: String?
  var removals = BlobRemovals()
  private let index: IndexClient
  private let layout: JanitorLayout
  /// Whether an action without its blobs is evicted. A janitor that adopts nothing also ends no entry by itself.
  let evicts: Bool
  /// The folder is a bare mount point, so an action and its files may be whole on the missing disk.
  var lacksDisk = false
  private var written: Set<Bytes> = []
  private var found: [Bytes] = []
  /// Registered actions that may never have been read.
  private var doubtful: [Bytes] = []
  private var probes = Interval()
  /// The doubtful actions about which the sidecar is being asked.
  private var asked: [Bytes] = []
  /// The actions that have been read, and the requests about them that have no answer yet.
  private var reading: (keys: [Bytes], cause: Cause, requests: ArraySlice<[ReferenceNews]>)?
  private var sentQuestion: StoreRequest?
  private var sentNews: StoreRequest?

  init(_ index: IndexClient, _ root: FolderRoot, _ layout: JanitorLayout, evicts: Bool) {
    self.index = index
    self.layout = layout
    known = KnownActions([], in: root, layout)
    self.evicts = evicts
  }

  /// Whether actions that a scan has found are still to be read.
  var hasBacklog: Bool {
    let hasUnread = !found.isEmpty || !doubtful.isEmpty
    let awaitsAnswer = !asked.isEmpty || reading?.cause == .found
    return hasUnread || awaitsAnswer
  }

  var hasFreshActions: Bool { !written.isEmpty || reading?.cause == .written }

  var hasWork: Bool {
    let hasUnread = !known.changed.isEmpty || !known.withNewTrees.isEmpty
    let hasUnreported = hasFreshActions || hasBacklog
    return hasUnread || hasUnreported || !removals.isEmpty
  }

  /// Returns whether files have to be read that the last scan has passed over. With the setting `refs`, the sidecar reads
  /// the files itself, unless they are on an attached machine.
  func follow(_ policy: CachePolicy, in root: FolderRoot, isAttached: Bool) -> Bool {
    let wasOnlyReader = exchange(&isOnlyReader, with: policy.findsActionsByKey || isAttached)
    let kinds = Set(ActionKind.allCases.filter(policy.reads))
    guard kinds != known.kinds || root !== known.files.root else { return isOnlyReader && !wasOnlyReader }
    known = KnownActions(kinds, in: root, layout)
    return !kinds.isEmpty
  }

  /// Why it is unknown whether an action names this file; nil if that is known.
  func doubt(about key: Bytes) -> String? {
    guard isOnlyReader, known.mayBeNeeded(key), let scope = ReferenceScope(key) else { return nil }
    if let link = known.files.linkedResults(in: scope) {
      known.linkedScopes.insert(scope)
      return link
    }
    // A narinfo that cannot be read must be able to expire, or the doubt would never end.
    return known.graph.unreadable[scope]?[key] == nil ? known.graph.doubt(about: key) : nil
  }

  // MARK: News

  func beginScan() {
    refusal = nil
    known.linkedScopes = known.linkedScopes.filter { !links(in: $0).isEmpty }
  }

  /// Takes news that the sidecar has got, so that their entries exist.
  func note(reported news: ArraySlice<JanitorNews>) {
    for one in news where one.kind != .opened && known.mayBeRead(one.key) {
      switch one.kind {
      case .written where known.isAction(one.key):
        hasActions = true
        if isOnlyReader { written.insert(one.key) }
      case .found: note(walked: one.key, isNew: true)
      case .absent: known.forget(one.key)
      case .written, .removed, .opened, .touched, .loggedRead, .loggedWrite: break
      }
    }
  }

  /// Takes a file that a walk has found. `isNew`: it may have been written since it was last read.
  func note(walked key: Bytes, isNew: Bool) {
    if isNew { known.noteArrival(of: key) }
    guard known.isAction(key) else { return }
    hasActions = true
    guard isOnlyReader else { return }
    if isNew { found.append(key) } else { doubtful.append(key) }
  }

  // MARK: Reading

  /// Reads and reports until `end`. After an error, the next call goes on with the same actions.
  ///
  /// While a scan walks, only new uploads are read: another read could set an access time that the scan takes for a use.
  func work(isWalking: Bool, until end: Int64) throws(IndexClient.Failure) {
    retry(at: monotonicMilliseconds())
    do throws(IndexClient.Failure) {
      try sendReading()
      while hasFreshActions || hasBacklog && !isWalking {
        if hasFreshActions { try readWritten() }
        if !isWalking { try readBacklog() }
        if monotonicMilliseconds() >= end { break }
      }
      while !isWalking, !hasBacklog, !known.changed.isEmpty {
        known.readChanged(atMost: Self.actionsPerStep)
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

  private func retry(at now: Int64) {
    found += known.missing.takeDue(at: now) + exchange(&known.withNewTrees, with: [])
    known.checkMissingFiles()
    let unreadable = known.graph.unreadable
    guard isOnlyReader, !unreadable.isEmpty, probes.restart(after: Self.probeMilliseconds, at: now) else { return }
    // The same rights keep most of them from being read, so one attempt stands for all.
    for failures in unreadable.values {
      guard let key = failures.keys.randomElement() else { continue }
      if case .failed = known.read(key) { continue }
      found += failures.keys
    }
  }

  private func readWritten() throws(IndexClient.Failure) {
    let keys = Array(written.prefix(Self.actionsPerStep))
    written.subtract(keys)
    try read(keys, .written)
  }

  private func readBacklog() throws(IndexClient.Failure) {
    if found.isEmpty, asked.isEmpty {
      asked = doubtful.suffix(JanitorRequest.maxKeys)
      doubtful.removeLast(asked.count)
    }
    if !asked.isEmpty {
      for entry in try index.poll(.unreadActions(asked), &sentQuestion).entries { note(walked: entry.key, isNew: true) }
    }
    asked = []
    let keys = Array(found.suffix(Self.actionsPerStep))
    found.removeLast(keys.count)
    try read(keys, .found)
    if !hasBacklog {
      found = []
      doubtful = []
    }
  }

  private func news(about key: Bytes, _ cause: Cause) -> [ReferenceNews] {
    guard known.isAction(key) else { return [] }
    let mayEnd = evicts && !lacksDisk
    switch known.read(key) {
    case .found(let refs, let parts, _):
      if mayEnd, let file = known.missing.file(ending: key, at: monotonicMilliseconds()) {
        return [.useless(key, reason: MissingFiles.reason(file))]
      }
      return parts.map(ReferenceNews.part) + [.action(key, refs: refs, isUse: cause == .written)]
    case .useless(let reason): return mayEnd ? [.useless(key, reason: reason)] : []
    case .notAnAction: return isOnlyReader && known.files.presence(of: key) == .present ? [.plain(key)] : []
    case .failed: return []
    }
  }

  private func read(_ keys: [Bytes], _ cause: Cause) throws(IndexClient.Failure) {
    var requests: [[ReferenceNews]] = []
    var bytes = Self.maxRequestBytes
    for one in keys.flatMap({ news(about: $0, cause) }) {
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

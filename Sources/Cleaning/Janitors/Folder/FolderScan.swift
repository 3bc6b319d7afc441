import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// Reconciles a folder with its entries, in short steps. It reads the entries, walks the folder, and reads the entries again
/// if some had no file. Only differences go to the sidecar.
final class FolderScan {
  struct Amount: CustomStringConvertible {
    var entries: Int64 = 0
    var bytes: Int64 = 0

    mutating func add(_ more: Int64) { (entries, bytes) = (entries + 1, bytes + more) }
    var description: String {
      "\(Figures.count(entries, "entry")) (\(Figures.bytes(bytes)))"
    }
  }

  struct Result {
    /// By the tool's name.
    var tools: [String: (all: Amount, due: Amount)] = [:]
    var entries: Int64 = 0
    var bytes: Int64 = 0
    /// What the entries count towards the size limit, and the part of it that cannot be freed.
    var usedBytes: Int64 = 0
    var stuckBytes: Int64 = 0
    var inodes: Int64 = 0
    var known: Int64 = 0
    var absent: Int64 = 0
    var unreadable: Int64 = 0
    /// Known entries that only their access or change times have renewed.
    var touched: Int64 = 0
    /// What the verdict lets go now. `arrived` counts those that came into the folder within their TTL.
    var due: (entries: Int64, bytes: Int64, arrived: Int64) = (0, 0, 0)
  }

  private enum Phase {
    case reading(after: Bytes)
    case walking(FolderWalk, CacheRules)
    case forgetting(after: Bytes)
    case done
  }

  private static let namesPerStep = 512
  /// The report of a file that is younger may still be under way.
  private static let reportMilliseconds: Int64 = 5_000

  private(set) var result = Result()
  private unowned let monitor: FolderMonitor
  private let folder: CacheFolder
  private let age: FileTimes.Age
  private let begunAt = wallMilliseconds()
  private var phase = Phase.reading(after: Bytes())
  private var reconciliation: Reconciliation
  private var evidence: RootEvidence
  private var liveCount = 0
  /// See `JanitorHost.downSince`; nil after the first scan, and if the times need not be asked.
  private let downSince: Int64?
  /// A backup has set access times that may hide a read since then.
  private var hasHiddenReads = false
  /// New entries of several files. They are adopted last, with the newest use among the entries of their files.
  private var adoptions: [FolderPath: FolderNews] = [:]

  init(for monitor: FolderMonitor) {
    (self.monitor, folder, evidence) = (monitor, monitor.folder, monitor.program.evidence)
    age = monitor.result == nil ? monitor.firstAge : .byArrival
    downSince = monitor.result == nil && monitor.host?.wasOff == false ? monitor.host?.downSince : nil
    reconciliation = Reconciliation(expectedEntries: Int(monitor.result?.entries ?? 0))
  }

  var isDone: Bool { if case .done = phase { true } else { false } }

  /// Whether no use in the downtime can have gone unnoticed.
  var hasCaughtUp: Bool {
    guard monitor.result == nil, monitor.host?.downSince != nil, folder.root.mount.isLocal else { return false }
    return downSince == nil
      || folder.root.mount.recording != .never && !folder.rules.settings.ignoresTimes && !hasHiddenReads
  }

  /// Whether it changes entries. Otherwise it only counts, for `doctor`.
  var adopts: Bool { folder.rules.settings.adopts && evidence.permitsAdoption(liveEntries: liveCount) }

  /// After an error, the next step is the same one.
  func step() throws(IndexClient.Failure) {
    switch phase {
    case .reading(let after):
      let page = try monitor.index.ask(.entries(after: after))
      for entry in page.entries { expect(entry) }
      guard page.next.isEmpty else { return phase = .reading(after: page.next) }
      phase = .walking(folder.beginScan(), monitor.host?.link.rules() ?? CacheRules(policy: page.policy))
    case .walking(let walk, let rules):
      for _ in 0..<Self.namesPerStep { if let entry = walk.step() { take(entry, rules) } }
      guard walk.isAtEnd else { return }
      folder.endScan()
      if adopts {
        monitor.debris = walk.debris.filter {
          $0.times.changed <= begunAt - rules.policy.ttlMilliseconds(for: Bytes($0.path))
        }
      }
      phase = reconciliation.hasMissing ? .forgetting(after: Bytes()) : .done
    case .forgetting(let after):
      let page = try monitor.index.ask(.entries(after: after))
      for entry in page.entries where entry.isLive { forgetIfAbsent(entry) }
      phase = page.next.isEmpty ? .done : .forgetting(after: page.next)
    case .done: break
    }
    if isDone { monitor.changes += exchange(&adoptions, with: [:]).values }
  }

  private func expect(_ entry: FolderAnswer.Entry) {
    guard !CarriedReferences.isCarrier(entry.key), let path = try? monitor.layout.path(of: entry.key) else { return }
    reconciliation.expect(entry, as: pathHash(path))
    guard entry.isLive else { return }
    liveCount += 1
    if folder.rules.settings.adopts, !evidence.fits(at: 0), (try? folder.root.status(path)) != nil {
      evidence.foundFile(at: 0)
    }
  }

  private func forgetIfAbsent(_ entry: FolderAnswer.Entry) {
    let key = entry.key
    guard let path = try? monitor.layout.path(of: key), reconciliation.isMissing(pathHash(path)) else { return }
    if let found = folder.finder.entry(path) {
      // It has arrived since, or it is older than its protection and is forgotten when it expires.
      guard let unit = folder.finder.membership(of: path)?.key, unit != path else { return monitor.weigh(key, found) }
      let idle = max(0, wallMilliseconds() - entry.usedUntilMilliseconds)
      if let former = adoptions[unit]?.idleMilliseconds {
        adoptions[unit]?.idleMilliseconds = min(idle, former)
      } else if adopts {
        monitor.changes.append(FolderNews(Bytes(unit), .loggedRead, idleMilliseconds: idle))
      }
      if adopts { monitor.changes.append(FolderNews(key, .absent)) }
      return
    }
    result.absent += 1
    if adopts { monitor.changes.append(FolderNews(key, .absent)) }
  }

  private func take(_ found: FolderEntry, _ rules: CacheRules) {
    var entry = found
    let known = entry.protection == nil ? reconciliation.match(pathHash(entry.path)) : nil
    // nginx has the key inside the file, which is read only if the key is needed.
    lazy var key = try? monitor.layout.key(at: found.path, in: folder.root)
    var demand = Demand(known?.isDue == true ? .expired : nil, lastUseMilliseconds: .max)
    if let known, known.isLive, adopts { demand.lastUseMilliseconds = known.usedUntilMilliseconds }
    if entry.protection == nil, known == nil {
      // In other layouts, a file without a key belongs to the cache's program.
      if key == nil { entry.protection = monitor.layout == .plain ? .longPath : .notAnEntry }
      guard key.map(rules.policy.owns) != false else { return }
      if let key { demand.cause = adopt(entry, as: key) >= rules.policy.ttlMilliseconds(for: key) ? .expired : nil }
    }
    if demand.cause != nil, let key { demand.isPinned = rules.isPinned(key) }
    let isPreview = monitor.host != nil && monitor.result == nil
    let facts = folder.facts(about: entry, demand, checksProcesses: isPreview && demand.cause != nil)
    folder.scanned(facts)
    if let protection = entry.protection {
      return result.unreadable += KeepReason.protected(protection).explanation.mark == .fault ? 1 : 0
    }
    count(facts, isKnown: known != nil, rules.policy)
    if monitor.host != nil, !monitor.layout.needsFileHeads, let key { monitor.weigh(key, facts.entry) }
    guard adopts, let known, known.isLive else { return }
    if monitor.isSuspect(facts.verdict) { result.touched += 1 }
    let isUsed = [.written, .touched(.access), .touched(.change)].contains(facts.verdict.reason)
    if let idle = isUsed ? 0 : idleIfReadUnseen(facts), let key {
      monitor.changes.append(FolderNews(key, .touched, idleMilliseconds: idle))
    }
    if entry.sizeBytes != known.sizeBytes, let key {
      monitor.changes.append(FolderNews(key, .found, sizeBytes: entry.sizeBytes))
    }
  }

  /// Under `relatime`, a read within a day of the last recorded one leaves no trace. If that day reaches into the downtime, the
  /// entry counts as used at its end.
  private func idleIfReadUnseen(_ facts: EntryFacts) -> Int64? {
    guard let downSince, !facts.ignoresTimes, facts.entry.times.isReadSinceChange,
      let latest = facts.entry.times.lastUse(folder.root.mount.recording), latest > downSince
    else { return nil }
    guard facts.sweptTimes.contains(.access) else { return max(1, facts.nowMilliseconds - latest) }
    hasHiddenReads = true
    return nil
  }

  /// Returns for how long it has been unused.
  private func adopt(_ entry: FolderEntry, as key: Bytes) -> Int64 {
    let recording = folder.rules.settings.ignoresTimes ? nil : folder.root.mount.recording
    let idle = entry.times.idleMilliseconds(entry.age(age), recording, at: wallMilliseconds())
    let news = FolderNews(key, .found, sizeBytes: entry.sizeBytes, idleMilliseconds: idle)
    if adopts, entry.membership == nil { monitor.changes.append(news) } else if adopts { adoptions[entry.path] = news }
    return idle
  }

  private func count(_ facts: EntryFacts, isKnown: Bool, _ policy: CachePolicy) {
    let (entry, bytes) = (facts.entry, folder.links.diskBytes(of: facts.entry))
    let used = monitor.countsLengths(policy) ? min(bytes, entry.sizeBytes) : bytes
    (result.entries, result.inodes) = (result.entries + 1, result.inodes + entry.inodes)
    (result.bytes, result.usedBytes) = (result.bytes &+ entry.sizeBytes, result.usedBytes + used)
    if !folder.links.knows(entry) { monitor.hasNewLinks = true }
    if isKnown || entry.times.changed > begunAt - (adopts ? 0 : Self.reportMilliseconds) { result.known += 1 }
    let tool = entry.tool?.profile.name
    if let tool { result.tools[tool, default: (Amount(), Amount())].all.add(used) }
    guard case .delete = facts.verdict else { return result.stuckBytes += folder.isStuck(entry) ? used : 0 }
    if let tool { result.tools[tool]?.due.add(used) }
    let hasArrived = entry.times.changed > begunAt - policy.ttlMilliseconds
    result.due = (result.due.entries + 1, result.due.bytes + used, result.due.arrived + (hasArrived ? 1 : 0))
  }
}

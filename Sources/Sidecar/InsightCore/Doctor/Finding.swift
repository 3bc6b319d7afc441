import DeliveryCore
import Primitives
import SidecarCore

/// One result of `leasehold doctor`.
package struct Finding: Hashable, Sendable {
  package enum Mark: String, Hashable, Sendable {
    case well
    /// Worth knowing, but not a fault.
    case note
    case fault
  }

  package enum Topic: String, Hashable, Sendable, CaseIterable {
    case hearing, lines, actions, janitor, disk, folder, sweeps, aging, size, store, quota, port, certificate, clock
    case config, cluster, listeners
  }

  let verdict: Verdict
  /// Nil if it concerns all caches.
  package var cache: String?
  package var topic: Topic
  package var text: String
  /// Advice for the operator.
  package var remedy: String?
  /// Set if it judges whether events reach this subscriber.
  package var subscriber: String?

  package init(_ verdict: Verdict, _ cache: String?, _ topic: Topic, _ text: String, remedy: String? = nil) {
    self.verdict = verdict
    self.cache = cache
    self.topic = topic
    self.text = text
    self.remedy = remedy
  }

  init(_ verdict: Verdict, _ topic: Topic, _ text: String, remedy: String? = nil) {
    self.init(verdict, nil, topic, text, remedy: remedy)
  }

  func about(_ subscriber: String) -> Finding {
    var finding = self
    finding.subscriber = subscriber
    return finding
  }

  /// One note for each of these configured values.
  package static func overrides(hiding settings: [String: String], in cache: String) -> [Finding] {
    settings.sorted { $0.key < $1.key }.map { name, value in
      Finding(
        .note, cache, .config, "the configured \(name)=\(value) is hidden by a value from `leasehold set`",
        remedy: "`leasehold set --cache \(cache) \(name)=` lets the config file or the flag decide again")
    }
  }
}

/// The findings that follow from a checkup: first each cache, sorted by name, then what they share.
package struct Diagnosis: Hashable, Sendable {
  package let findings: [Finding]

  package var isWell: Bool { !findings.contains { $0.mark == .fault } }

  private init(findings: [Finding]) { self.findings = findings }

  /// The findings about this cache, and those that concern all caches.
  package func only(_ cache: String) -> Diagnosis {
    Diagnosis(findings: findings.filter { $0.cache == nil || $0.cache == cache })
  }

  /// `certificates` are those given to the command itself. `clockAheadMilliseconds` is how far the command's clock is
  /// ahead of the sidecar's, and `uncertaintyMilliseconds` how long the request took.
  package init(
    _ checkup: Checkup, certificates: [Checkup.Certificate] = [], clockAheadMilliseconds: Int64 = 0,
    uncertaintyMilliseconds: Int64 = 0
  ) {
    var findings: [Finding] = []
    for cache in checkup.caches.sorted(by: { $0.name < $1.name }) {
      findings += cache.disagreementFindings
      findings += Finding.overrides(hiding: cache.hiddenSettings, in: cache.name)
      findings += cache.warnings.map {
        Finding(
          .note, cache.name, .config, $0, remedy: "correct that setting in the config file, or with `leasehold set`")
      }
      findings += HearingDiagnosis(checkup: checkup, cache: cache).findings
      if let actions = cache.actions { findings.append(Self.actions(actions, of: cache.name)) }
      findings += JanitorDiagnosis(checkup: checkup, cache: cache).findings
      findings += FolderDiagnosis(checkup: checkup, cache: cache).findings
      findings += AgingDiagnosis(checkup: checkup, cache: cache).findings
    }
    findings += SplitDisk.all(among: checkup.caches).map { disk in
      let settings = zip(disk.caches, disk.roots).map { "root=\($1) for \($0)" }.joined(separator: " and ")
      return disk.finding(remedy: "stop the separate janitors, and start the sidecar with \(settings)")
    }
    if checkup.caches.contains(where: { $0.hooks.contains { $0.kind == .socket } }) {
      findings += HearingDiagnosis.strays(checkup.strayLines) + HearingDiagnosis.queue(checkup)
    }
    findings += checkup.listeners.callbacks.compactMap {
      EngineCallbackDiagnosis(checkup: checkup, subscriber: $0).finding
    }
    if let listeners = checkup.listeners.finding { findings.append(listeners) }
    if let fault = checkup.refusedReload { findings.append(Self.refusedReload(fault)) }
    if let difference = checkup.configDifference { findings.append(difference.finding()) }
    findings += checkup.sharedNames.sorted { $0.key < $1.key }.map(Self.sharedName)
    findings.append(Self.store(checkup.store))
    findings += checkup.foreignKeys.map(Self.foreignValue)
    findings += checkup.store.disks.compactMap { Self.fillingDisk($0) }
    findings += ClusterDiagnosis.findings(checkup.members, hasQuorum: checkup.store.problem == nil)
    findings += FleetDiagnosis(checkup: checkup).findings
    if let quota = checkup.store.space.flatMap(Self.quota) { findings.append(quota) }
    if let need = MemoryNeed(checkup) {
      findings.append(Finding(.note, .store, need.text, remedy: need.remedy(isInImage: checkup.isInImage)))
    }
    findings += checkup.lostSockets.map(Self.lostSocket)
    findings += checkup.store.openURLs.map(Self.openPort)
    if checkup.store.isAPIWider { findings.append(Self.widerAPI) }
    findings += CertificateDiagnosis.findings(checkup, own: certificates)
    findings += Self.clock(
      checkup, ahead: clockAheadMilliseconds, uncertainty: uncertaintyMilliseconds)
    self.findings = findings
  }

  private static func actions(_ actions: Checkup.Actions, of cache: String) -> Finding {
    let (files, needs) =
      actions.rule == .nix
      ? ("its narinfo files", "Nix's narinfo files name") : ("the results of its actions", "Bazel's actions need")
    guard let place = actions.place else {
      return Finding(
        .fault(.unreadableReferences), cache, .actions,
        "refs=\(actions.rule.rawValue): it is unknown where \(files) are",
        remedy: "give --sidecar-content \(cache)=FOLDER, or its URL; until then no blob of the cache expires")
    }
    guard let problem = actions.problem else {
      return Finding(.well, cache, .actions, "what \(needs) is read from \(place)")
    }
    return Finding(
      .fault(.unreadableReferences), cache, .actions,
      "\(actions.rule.actionsText) cannot be read from \(place): \(problem)",
      remedy: """
        check that --sidecar-content points to the cache's files, and that the sidecar may read them; it takes a \
        folder or the URL of the cache's server. Until then no blob of the cache expires
        """)
  }

  /// `machine` is nil for the one that has made the checkup.
  static func refusedReload(_ fault: String, on machine: String? = nil) -> Finding {
    Finding(
      .fault(.refusedReload), .config, "the last reload\(machine.map { " on \($0)" } ?? "") was refused: \(fault)",
      remedy: "correct the file and reload again: with this file, the next start fails")
  }

  private static func lostSocket(_ reason: String) -> Finding {
    Finding(
      .fault(.failingSource), .port, "a socket was removed, so nobody can report or subscribe there: \(reason)",
      remedy: """
        make its folder again, or move what is in its place, and the socket returns by itself. Entries in use may \
        expire until then
        """)
  }

  static func fullDisk(on member: String? = nil) -> Finding {
    Finding(
      .fault(.fullDataDisk), .store,
      "the state cannot be stored\(member.map { " on \($0)" } ?? ""), because the disk of the data directory is full",
      remedy: "free some space there soon: the node stops when its write-ahead log is full too")
  }

  /// A node that shares its disk with a cache is well at that cache's usual minimum of 5 %.
  private static let leastFreePercent: Int64 = 4
  private static let enoughFreeBytes: Int64 = 1 << 30

  /// Nil while there is room. `member` is nil for the one that has made the checkup.
  static func fillingDisk(_ disk: Checkup.DataDisk, on member: String? = nil) -> Finding? {
    guard disk.freeBytes < min(disk.totalBytes / 100 * leastFreePercent, enoughFreeBytes) else { return nil }
    let room = "\(Figures.bytes(disk.freeBytes)) of \(Figures.bytes(disk.totalBytes))"
    return Finding(
      .fault(.fullDataDisk), .store,
      "the disk of \(disk.folder)\(member.map { " on \($0)" } ?? "") is nearly full: \(room) are free",
      remedy: "free some space there: a node stops when it cannot write its log")
  }

  private static func sharedName(_ name: String, at machines: String) -> Finding {
    let change =
      SubscriberRole(name).isJanitor
      ? "give each janitor another --name; a sidecar with a `root` needs a --name and a data directory of its own"
      : "give each of them a name of its own"
    return Finding(
      .fault(.sharedName), .janitor, "several programs subscribe as \(name) in turns (at \(machines))",
      remedy: "each event reaches only one of them, so the blobs of the others stay: \(change)")
  }

  private static func foreignValue(at key: String) -> Finding {
    let quoted = key.replacing("'", with: #"'\''"#)
    return Finding(
      .fault(.foreignValue), .store, "the value of the key \(key) cannot be read, so the sidecar passes over it",
      remedy: "unless a later release has written it, run `etcdctl del '\(quoted)'`; the sidecar never overwrites it")
  }

  private static var widerAPI: Finding {
    Finding(
      .note, .port, "the sidecar's API lets in certificates whose names the client port refuses",
      remedy: "they may evict, change TTLs and cancel: give --sidecar-allowed-hostname the same names")
  }

  private static func store(_ store: Checkup.Store) -> Finding {
    if let problem = store.problem {
      return Finding(
        .fault(.silentStore), .store, "the store does not answer: \(problem)",
        remedy: """
          nothing is evicted until the store answers: check that a majority of the cluster's members are running \
          and can reach each other
          """)
    }
    if store.isDiskFull { return fullDisk() }
    if let reason = store.refusedWrite {
      return Finding(
        .fault(.refusedWrites), .store, "the store refuses writes, so hits, evictions and cancels fail: \(reason)",
        remedy: """
          if the user lacks a permission, grant it. At the quota, run `etcdctl compact REVISION` with the revision of \
          `etcdctl endpoint status -w fields`, `etcdctl defrag --cluster` and `etcdctl alarm disarm`, and start etcd \
          with --auto-compaction-retention=1h
          """)
    }
    return Finding(.well, .store, "it has a leader and answers in \(store.answerMilliseconds) ms")
  }

  private static func openPort(_ url: String) -> Finding {
    Finding(
      .note, .port, "every user who can reach \(url) can change and delete the leases",
      remedy: "set listen-client-urls to a socket, such as unix:///run/leasehold/etcd.sock, or use client-cert-auth")
  }

  /// Nil while there is room, and nothing was refused.
  private static func quota(_ space: StoreSpace) -> Finding? {
    let percent = Int(Double(space.usedBytes) / Double(max(1, space.quotaBytes)) * 100)
    var text = "\(Figures.bytes(space.usedBytes)) of \(Figures.bytes(space.quotaBytes)) are used (\(percent) %)"
    let raise = "raise quota-backend-bytes, or shorten the TTL"
    let adopt =
      "`leasehold import` registers the files that were refused, which are otherwise not tracked until their next use"
    if space.refusedCount > 0 {
      text += "; \(Figures.count(space.refusedCount)) new entries were refused since the start"
    }
    if space.hasAlarm {
      return Finding(
        .fault(.refusedWrites), .quota, "new entries are refused: \(text)", remedy: "\(raise). After that, \(adopt)")
    }
    if space.usedBytes >= space.warningBytes {
      return Finding(.note, .quota, text, remedy: "\(raise): at the quota, new entries are refused")
    }
    return space.refusedCount > 0 ? Finding(.note, .quota, text, remedy: "raise quota-backend-bytes; \(adopt)") : nil
  }

  // MARK: Clocks

  /// Two machines' clocks may differ by this much before a janitor mistakes old files for new ones.
  package static let harmlessDifferenceMilliseconds: Int64 = 2_000
  /// With a larger difference, valid certificates may be rejected and files are not deleted.
  package static let worstDifferenceMilliseconds: Int64 = 60_000

  private static func difference(_ ahead: Int64, of clock: String, from other: String) -> Finding? {
    guard abs(ahead) > harmlessDifferenceMilliseconds else { return nil }
    let time = Figures.duration(seconds: Double(abs(ahead)) / 1_000)
    return Finding(
      abs(ahead) > worstDifferenceMilliseconds ? .fault(.wrongClock) : .note, .clock,
      "\(clock) is \(time) \(ahead > 0 ? "ahead of" : "behind") \(other)",
      remedy: "synchronise both clocks with NTP: janitors compare file times with them, and approvals their deadlines")
  }

  private static func clock(_ checkup: Checkup, ahead: Int64, uncertainty: Int64) -> [Finding] {
    var findings: [Finding] = []
    func words(_ shift: Int64) -> String {
      "\(Figures.duration(seconds: Double(shift.magnitude) / 1_000)) \(shift > 0 ? "forward" : "back")"
    }
    let certain = abs(ahead) - uncertainty > harmlessDifferenceMilliseconds ? ahead : 0
    if let own = difference(certain, of: "this machine's clock", from: "the sidecar's") { findings.append(own) }
    for member in checkup.members {
      let ahead = member.state?.clockAheadMilliseconds ?? 0
      let others = checkup.members.filter { $0.state?.clockAheadMilliseconds == 0 }.map(\.name).sorted()
      let reference = "that of \(FleetDiagnosis.list(others))"
      if let finding = difference(ahead, of: "the clock of \(member.name)", from: reference) {
        findings.append(finding)
      }
    }
    if abs(checkup.clockShiftMilliseconds) > harmlessDifferenceMilliseconds {
      findings.append(
        Finding(
          .note, .clock,
          "the sidecar's clock was moved \(words(checkup.clockShiftMilliseconds)) while it ran, or its machine slept",
          remedy: "leases do not depend on that clock, but certificates and displayed times do"))
    }
    return findings.isEmpty ? [Finding(.well, .clock, "the system clock looks right")] : findings
  }
}

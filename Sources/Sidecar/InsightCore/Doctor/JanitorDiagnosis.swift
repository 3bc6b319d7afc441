import DeliveryCore
import Primitives
import SidecarCore
import SpaceRule

/// Whether evicted entries are deleted, and how much room the disk has.
struct JanitorDiagnosis {
  let checkup: Checkup
  let cache: Checkup.Cache

  /// Evictions that a connected subscriber leaves unanswered for longer are reported.
  private static let slowMilliseconds: Int64 = 600_000
  /// A janitor's command that fails is seen only by the evictions that wait for it.
  private static let slowCommandMilliseconds: Int64 = 30_000
  /// A disk with less free space counts as full.
  private static let fullPercent: Int64 = 2

  /// A busy cache stays near the hard mark of its disk, but not below this part of it.
  private static let nearlyFullDivisor: Int64 = 4

  /// An idle janitor reports three times as often.
  private static let stuckMilliseconds: Int64 = 60_000
  /// How long an eviction may wait while a server's disk is below its hard mark.
  private static let urgentMilliseconds: Int64 = 10_000

  var findings: [Finding] {
    if cache.folders.contains(where: \.isDryRun) { return [dryRun] }
    let waiting = waitingCallbacks
    let isUnexplained = stoppedFolders.isEmpty && waiting.isEmpty
    guard hasSubscribers else { return isUnexplained ? [nobody] : waiting }
    let lasting = cache.subscribers.filter { !isExplained($0) && !hasLeft($0) }
    let own = lasting.map { finding($0).about($0.name) }
    return (lasting.isEmpty && isUnexplained ? [onlyTemporary] : own) + waiting + disks + inodes
      + versions + limitsWithoutMinimum + listings + unmeasuredFolders
  }

  private var hasSubscribers: Bool { !cache.subscribers.isEmpty || cache.hasTemporaryRoots }

  /// A machine without the server is in order while another subscriber deletes the blobs.
  private var waitingCallbacks: [Finding] {
    cache.waitingCallbacks.sorted { $0.key < $1.key }.compactMap { name, report in
      guard let problem = report.calls else { return nil }
      let isRequired = cache.subscribers.contains { $0.name == name }
      let isAwaited: Bool = !hasSubscribers || cache.hasEvictionForFirstCallback
      guard !isAwaited, problem.isAbsence, !isRequired else {
        let backlog = cache.owed > 0 && isAwaited ? "; \(owed)" : ""
        return Finding(
          .fault(.failingCallback), cache.name, .janitor,
          "\(name) calls \(report.socket), but \(problem.reason)\(backlog)", remedy: problem.remedy
        ).about(name)
      }
      let waiter: String = cache.hasSubscribedCallback ? "no eviction" : "only a requested deletion"
      return Finding(
        .note, cache.name, .janitor,
        "\(name) has never found a server at \(report.socket), so \(waiter) waits for it",
        remedy: "if that machine is not meant to have the server, remove `callback` from its settings")
    }
  }

  private var listings: [Finding] {
    cache.subscribers.flatMap { subscriber -> [Finding] in
      guard subscriber.isConnected, let callback = subscriber.callback, callback.calls == nil else { return [] }
      return ([callback.listing].compactMap(\.self) + callback.remarks).map {
        Finding(.note, cache.name, .janitor, "\(subscriber.name): \($0.reason)", remedy: $0.remedy)
      }
    }
  }

  private var unmeasuredFolders: [Finding] {
    cache.subscribers.compactMap { subscriber in
      guard subscriber.isConnected, let problem = subscriber.callback?.disk else { return nil }
      return Finding(
        .fault(.impossibleLimit), cache.name, .disk, "\(subscriber.name) \(problem.reason)", remedy: problem.remedy)
    }
  }

  /// How a cache gets a measured disk.
  static func diskReport(of cache: Checkup.Cache) -> String {
    let request = #"{"op":"stat","disk":{"cache":"\#(cache.name)","free":BYTES,"total":BYTES}}"#
    if cache.subscribers.contains(where: { $0.callback != nil }) {
      return
        "add `disk: FOLDER` to the cache's `callback`, or let your server POST \(request) to /v1/ack?name=\(CallbackName.short(in: cache.name)) every few seconds"
    }
    return "let your subscriber send \(request) every few seconds, or run `leasehold janitor` on the cache's folder"
  }

  /// A size limit keeps a disk from filling only if that disk is large enough.
  private var limitsWithoutMinimum: [Finding] {
    guard let high = cache.highBytes, cache.freeSpace == nil else { return [] }
    let limit = "the size limit of \(ByteSizeText.shortText(bytes: high))"
    let minimum = "add free=15% to the cache's `size`"
    let reports = cache.subscribers.compactMap(\.janitor)
    let areAllThere =
      !cache.subscribers.isEmpty && cache.subscribers.allSatisfy { $0.isAtWork }
    if reports.isEmpty, areAllThere, checkup.runningMilliseconds > AgingDiagnosis.reportMilliseconds {
      return [
        Finding(
          .note, cache.name, .disk, "no subscriber reports a disk, so it may be full before \(limit) is reached",
          remedy: "\(Self.diskReport(of: cache)); then \(minimum)")
      ]
    }
    return reports.compactMap { report in
      guard let total = report.disk?.totalBytes, total > 0, total < high else { return nil }
      return Finding(
        .note, cache.name, .disk, "\(report.root): \(limit) is more than the whole disk, \(Figures.bytes(total))",
        remedy: "lower the limit, or \(minimum)")
    }
  }

  /// The janitor of a temporary sidecar is forgotten soon after it has gone.
  private func hasLeft(_ subscriber: Checkup.Subscriber) -> Bool {
    !subscriber.isConnected && subscriber.expires && sidecar(ofJanitor: subscriber) != nil
  }

  private var onlyTemporary: Finding {
    Finding(.well, cache.name, .janitor, "temporary machines clean their own folders, and none is attached now")
  }

  /// The roots whose janitors cannot work. The finding of their hook has the remedy.
  private var stoppedFolders: [Checkup.Hook] {
    cache.hooks.filter { $0.kind == .folder && $0.fault != nil }
  }

  private func isExplained(_ subscriber: Checkup.Subscriber) -> Bool {
    guard !subscriber.isConnected else { return false }
    if cache.waitingCallbacks[subscriber.name] != nil { return true }
    if let sidecar = sidecar(ofJanitor: subscriber) {
      return stoppedFolders.contains { $0.machine ?? checkup.name == sidecar }
    }
    let isOwnJanitor = subscriber.name == CacheRoots.janitor(of: cache.name) && !subscriber.isElsewhere
    return isOwnJanitor && stoppedFolders.contains { $0.machine == nil }
  }

  private func sidecar(ofJanitor subscriber: Checkup.Subscriber) -> String? {
    SubscriberRole(subscriber.name).machine(withRootOf: cache.name)
  }

  private var versions: [Finding] {
    cache.subscribers.compactMap(\.janitor).filter { $0.hidden > 0 }.map { janitor in
      Finding(
        .note, cache.name, .disk,
        "\(janitor.root): the bucket keeps versions, so \(Figures.count(janitor.hidden)) deletions have freed no space",
        remedy: "it needs a lifecycle rule with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker")
    }
  }

  private var dryRun: Finding {
    Finding(
      .note, cache.name, .janitor, "a dry run deletes nothing; \(owed)",
      remedy: "`leasehold dry-run` lists what would be deleted; start without --dry-run to delete it")
  }

  /// Only if they are nearly used up.
  private var inodes: [Finding] {
    cache.subscribers.compactMap(\.janitor).compactMap { janitor in
      guard let inodes = janitor.disk?.inodes, inodes.freeWithTrash < inodes.total / 100 * Self.fullPercent
      else { return nil }
      return Finding(
        .fault(.fullCacheDisk), cache.name, .disk,
        "\(janitor.root): \(Figures.count(inodes.free)) of \(Figures.count(inodes.total)) inodes are free",
        remedy: "size=free-inodes=5% in the cache's policy keeps that share of the inodes free")
    }
  }

  private var owed: String {
    guard cache.isCounted else { return "the pending evictions are being counted" }
    guard cache.owed > 0 else { return "no event waits" }
    let time = cache.owedMilliseconds.map { Figures.duration(seconds: Double($0) / 1_000) }
    if cache.owed == 1 { return "1 eviction waits" + (time.map { " for \($0)" } ?? "") }
    return "\(Figures.count(cache.owed)) evictions wait" + (time.map { ", the oldest for \($0)" } ?? "")
  }

  /// The same, without the evictions that wait only for others.
  private func owed(by subscriber: Checkup.Subscriber) -> String {
    switch subscriber.backlog {
    case .caughtUp: cache.owed > 0 ? "no event waits for it" : "no event waits"
    case .oldest(let waited) where waited != cache.owedMilliseconds:
      "the oldest eviction that waits for it is \(Figures.duration(seconds: Double(waited) / 1_000)) old"
    case .oldest, .unknown: owed
    }
  }

  private func isSlow(_ subscriber: Checkup.Subscriber) -> Bool {
    let isCommand: Bool = SubscriberRole(subscriber.name).kind == .command
    return cache.waitedMilliseconds(for: subscriber)
      > (isCommand ? Self.slowCommandMilliseconds : Self.slowMilliseconds)
  }

  private var command: String {
    "leasehold janitor --cache \(cache.name) --root FOLDER --events \(checkup.events)"
  }

  private var nobody: Finding {
    Finding(
      .fault(.noSubscriber), cache.name, .janitor, "no subscriber deletes what is evicted; \(owed)",
      remedy: "give the cache a `callback`, connect your own subscriber, or run as the owner of the cache's folder: "
        + command)
  }

  private func finding(_ subscriber: Checkup.Subscriber) -> Finding {
    guard subscriber.isConnected else { return absent(subscriber) }
    if subscriber.isTrial, subscriber.silence == nil, subscriber.callback?.calls == nil {
      return Finding(
        .note, cache.name, .janitor, "\(subscriber.name) is a dry run, and calls for no eviction; \(owed)",
        remedy: "`leasehold dry-run` lists what would be deleted; remove `dry-run` from the settings to delete it")
    }
    if let janitor = subscriber.janitor, janitor.fits == false, !janitor.isOfServer {
      let place = janitor.root.hasPrefix("s3://") ? "--s3" : "--root"
      return Finding(
        .fault(.noFiles), cache.name, .janitor,
        "\(subscriber.name) finds no file of the cache in \(janitor.root) (layout \(janitor.layout)); \(owed(by: subscriber))",
        remedy:
          """
          start it with the \(place) and --layout that point to the files, or with --emptied if they are gone on \
          purpose
          """
      )
    }
    let state = subscriber.callback.map { "calls \($0.socket)" } ?? "is connected"
    if let silence = subscriber.silence {
      let hasEvictions = cache.owed > 0 && subscriber.backlog != .caughtUp
      return Finding(
        hasEvictions ? .fault(.failingCallback) : .note, cache.name, .janitor,
        "\(silence.text); \(owed(by: subscriber))",
        remedy: silence.remedy)
    }
    if let problem = subscriber.callback?.calls {
      let backlog = cache.owed > 0 ? "; \(owed(by: subscriber))" : ""
      return Finding(
        .fault(.failingCallback), cache.name, .janitor, "\(subscriber.name) \(state), but \(problem.reason)\(backlog)",
        remedy: problem.remedy)
    }
    var text = "\(subscriber.name) \(state); \(owed(by: subscriber))"
    if let janitor = subscriber.janitor, janitor.found + janitor.absent > 0 {
      text +=
        "; \(Figures.count(janitor.found, janitor.root.namesEngine ? "item" : "file")) found, \(Figures.count(janitor.absent)) absent"
    }
    if subscriber.parked > 0 { return parked(subscriber, text) }
    if isSlow(subscriber) {
      return Finding(
        .note, cache.name, .janitor, text, remedy: "see that subscriber's output to find out what delays it")
    }
    return Finding(.well, cache.name, .janitor, text)
  }

  /// If no eviction of this cache waits, the events are others, or a use has cancelled them.
  private func parked(_ subscriber: Checkup.Subscriber, _ text: String) -> Finding {
    let socket = checkup.events.split(separator: "'", omittingEmptySubsequences: false).joined(separator: #"'\''"#)
    let kick = "curl --unix-socket '\(socket)' -d kick 'http://s/v1/ack?name=\(subscriber.name)'"
    let events = Figures.count(Int64(subscriber.parked), "event")
    let holdsEvictions = cache.owed > 0 && subscriber.backlog != .caughtUp
    return Finding(
      holdsEvictions ? .fault(.parkedEvictions) : .note, cache.name, .janitor,
      "\(text); it has refused or not answered \(events), which the sidecar has parked",
      remedy:
        "restart it if it hangs, or see its output for the reason; they come again by themselves, except after `term`; "
        + "`\(kick)` delivers all of them now")
  }

  private func absent(_ subscriber: Checkup.Subscriber) -> Finding {
    if subscriber.isElsewhere {
      let text =
        "\(subscriber.name) has connected to \(subscriber.sidecar ?? "another sidecar"); \(owed(by: subscriber))"
      if subscriber.sidecar != nil, !isSlow(subscriber) { return Finding(.well, cache.name, .janitor, text) }
      return Finding(.note, cache.name, .janitor, text, remedy: "run `leasehold doctor` on that sidecar's machine")
    }
    let host = sidecar(ofJanitor: subscriber) ?? SubscriberRole(subscriber.name).callback?.machine
    let example: String =
      SubscriberRole(subscriber.name).kind == .command ? "with its --exec" : "(a janitor: \(command))"
    let start = host.map { "start the sidecar \($0) again" } ?? "start it again \(example)"
    let removal =
      subscriber.isRequired ? "from the cache's setting `subscribers`" : "with `leasehold forget \(subscriber.name)`"
    let text = "\(subscriber.name) is not connected; \(owed(by: subscriber))"
    guard subscriber.backlog == .caughtUp else {
      return Finding(
        .fault(.absentSubscriber), cache.name, .janitor, text,
        remedy: "evictions wait for that subscriber: \(start), or remove it \(removal)")
    }
    guard isNeededForDisk(subscriber) else {
      var remedy = "later evictions will wait until it connects again"
      if cache.subscribers.contains(where: \.isConnected) {
        remedy += "; if another subscriber has replaced it, remove it \(removal)"
      }
      return Finding(.note, cache.name, .janitor, text, remedy: remedy)
    }
    return Finding(
      .fault(.absentSubscriber), cache.name, .janitor, text,
      remedy: "the cache's disk is not measured meanwhile: \(start); only if it is gone for good, remove it \(removal)")
  }

  /// A janitor also has work between evictions, and minimum free space is kept only while some subscriber reports a disk.
  private func isNeededForDisk(_ subscriber: Checkup.Subscriber) -> Bool {
    let isJanitor = SubscriberRole(subscriber.name).isJanitor || subscriber.janitor?.isOfServer == false
    let isMeasured = cache.subscribers.contains { $0.isConnected && $0.janitor?.disk != nil }
    return isJanitor || (cache.freeSpace != nil && !isMeasured)
  }

  private func futileEvictions(_ disk: String, of server: Checkup.Subscriber) -> Finding {
    let others: [String] = server.diskVerdict?.company ?? []
    let names = others.joined(separator: ", ")
    let company =
      others.isEmpty
      ? ""
      : "evictions are slow while they may take the blobs of \(names): servers with different blobs need a cache each, and a "
        + "subscriber without blobs should leave `evict` out of its `kinds`; "
    return Finding(
      .fault(.fullCacheDisk), cache.name, .disk,
      "\(disk); the last evictions have freed next to nothing there",
      remedy:
        "\(company)the measured disk must be the one with the blobs; a database must count its free pages as free; "
        + "remove snapshots or hard links that hold the blocks; "
        + "`leasehold evict` removes entries whose blobs are lost; a server that does not report `deleted` should do so"
    )
  }

  private func wrongDisk(_ root: String, totalBytes: Int64, of server: Checkup.Subscriber) -> Finding {
    Finding(
      .fault(.impossibleLimit), cache.name, .disk,
      """
      \(root): the server of \(server.name) lists at least \(DiskBook.misplacedFactor) times the size of this whole disk, \
      \(Figures.bytes(totalBytes)), so the blobs are not there, and nothing is evicted for it
      """,
      remedy:
        """
        measure the disk with the blobs: correct `disk` in `callback`, or the server's own report; in containers, the \
        sidecar must mount the blobs' volume too. If the store compresses that well, list the sizes that the blobs take on the disk
        """)
  }

  /// Replicas with one store report the same disk.
  private var disks: [Finding] {
    var seen: Set<Finding> = []
    return disksOfSubscribers.filter { seen.insert($0).inserted }
  }

  private var disksOfSubscribers: [Finding] {
    cache.subscribers.compactMap { subscriber in
      guard let janitor = subscriber.janitor, let disk = janitor.disk, disk.totalBytes > 0 else { return nil }
      let free = disk.freeWithTrashBytes
      let percent = Int64(Double(min(free, disk.totalBytes)) / Double(disk.totalBytes) * 100)
      var text = "\(janitor.root): \(Figures.bytes(free)) of \(Figures.bytes(disk.totalBytes)) free (\(percent) %)"
      if disk.trashBytes > 0 { text += ", including \(Figures.bytes(disk.trashBytes)) in the trash" }
      if let silence = subscriber.toldMilliseconds, silence > Self.stuckMilliseconds, subscriber.isConnected {
        let program = janitor.isOfServer ? "server" : "janitor"
        return Finding(
          .fault(.stuckJanitor), cache.name, .disk,
          "\(janitor.root): its \(program) has not measured the disk for \(Figures.duration(seconds: Double(silence) / 1_000))",
          remedy:
            "no limit is kept meanwhile: check whether the disk or the container engine hangs, and restart the \(program)"
        )
      }
      if janitor.isOfWrongDisk { return wrongDisk(janitor.root, totalBytes: disk.totalBytes, of: subscriber) }
      if disk.isStalled, janitor.isOfServer { return futileEvictions(text, of: subscriber) }
      let floor = cache.freeSpace.flatMap { FreeSpaceFloor(text: $0) }
      let isShort: Bool = subscriber.diskVerdict?.isShort == true
      if disk.isStalled, isShort {
        return Finding(
          .fault(.fullCacheDisk), cache.name, .disk, "\(text); the last deletions have freed next to nothing",
          remedy:
            "snapshots, hard links, reflinks or open files hold the blocks: remove them. Old entries are still evicted")
      }
      let isBelowHardMark = subscriber.diskVerdict?.isBelowHardMark == true
      let hasLateEvictions = cache.waitedMilliseconds(for: subscriber) > Self.urgentMilliseconds
      if janitor.isOfServer, isBelowHardMark, hasLateEvictions {
        return Finding(
          .fault(.fullCacheDisk), cache.name, .disk,
          "\(text); the evictions that should free it are still waiting for \(subscriber.name)",
          remedy: "see the server's log. A database may need some free space even to delete")
      }
      if janitor.isOfServer, let floor, free < floor.hardMark(ofDisk: disk.totalBytes) / Self.nearlyFullDivisor {
        return Finding(
          .fault(.fullCacheDisk), cache.name, .disk, "\(text); the disk is nearly full, so uploads may fail",
          remedy:
            "evictions are under way; if this comes again, raise size=free=\(floor.shortText), or let uploads wait for room"
        )
      }
      if let floor, isShort {
        text += ", less than size=free=\(floor.shortText)"
        if cache.isCounted, cache.liveEntries == 0 {
          return Finding(.note, cache.name, .disk, text, remedy: "no entry is left to evict; other files fill the disk")
        }
        return Finding(
          .note, cache.name, .disk, text,
          remedy: "the least recently used entries are evicted, but \(SpacePlan.ruleForRecentEntries); check whether "
            + "other files fill the disk")
      }
      if janitor.isOfServer, disk.totalBytes - disk.freeBytes < cache.liveBytes / DiskBook.misplacedFactor {
        return Finding(
          .note, cache.name, .disk,
          "\(text); the cache's entries have \(Figures.bytes(cache.liveBytes)), which are not there",
          remedy:
            "check that this is the disk with the blobs; after a loss of the blobs, their entries are evicted when it is short"
        )
      }
      guard percent < Self.fullPercent else { return Finding(.well, cache.name, .disk, text) }
      return Finding(
        .fault(.fullCacheDisk), cache.name, .disk, text,
        remedy: "size=free=15% in the cache's policy keeps that much of the disk free")
    }
  }
}

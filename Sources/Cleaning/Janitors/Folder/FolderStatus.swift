import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import JanitorCore
import Primitives
import SidecarCore
import SystemCalls

/// Puts the state of a folder into words, for `doctor`, `why` and the log.
struct FolderStatus {
  private typealias Notice = JanitorCensus.Notice

  private static let repeatMilliseconds: Int64 = 5_000
  private static let maxVerdicts: Int64 = 1_024
  private static let maxShownPathBytes = 512
  private static let maxNamedDirectories = 5
  private static let sweepAdvice = "If a build uses the cache in this way, set sweeps=use."

  private let folder: CacheFolder
  private let remedyStep: Remedy.Step
  private let report: (String) -> Void
  private var census: JanitorCensus
  private var sent: (census: JanitorCensus, at: Int64)?
  /// How many entries only their times have kept: at the last rescan, and among the recent evictions.
  private var scanned: (all: Int64, touched: Int64) = (0, 0)
  private var verdicts: (all: Int64, touched: Int64) = (0, 0)
  private var tools: [Notice] = []
  /// What the last scan has found to stay.
  private var kept: KeptNotices?
  private var wrongUnit: Notice?
  private var setUp: SetUpNotices?
  private let absentFolders: [Notice]
  private let rightsRemedy: String
  /// Whether another user's program writes to the folder. Otherwise the rights are this user's own choice.
  var isOfServer = false
  /// Set while only the owner's word keeps the files that have arrived beside the root's programs.
  var agreeCommand: String?
  private var said: Set<String> = []

  init(_ folder: CacheFolder, _ program: JanitorProgram, report: @escaping (String) -> Void) {
    remedyStep = program.remedyStep
    absentFolders = program.noticesOfAbsentFolders
    let settings = folder.rules.settings
    self.folder = folder
    rightsRemedy = FolderIO.rightsRemedy(for: settings.root)
    self.report = report
    census = JanitorCensus(root: settings.root)
    (census.isDryRun, census.hasDirectories) = (settings.isDryRun, folder.rules.hasDirectories)
    census.settings = [
      "unit": settings.unit.text, "layout": settings.layout, "tools": folder.rules.knowsTools ? "on" : "off",
    ]
    census.process = LocalDisks.process
    if settings.hasExplicitUnit, settings.unit == .file { census.settings["unit-given"] = "true" }
    if settings.takesEveryName { census.settings["unit-given"] = FolderSettings.uploadsUnit }
    if settings.groupsSmallFolders { census.settings["small-folders"] = "whole" }
    if settings.kernel != .off { census.settings["sweeps"] = settings.sweeps.rawValue }
  }

  /// See `JanitorCensus.place`.
  var place: String { folder.root.mount.place(of: census.root) }

  /// What the last scan has found beside the entries.
  var holders: [SpaceHolder] { kept.map { [$0.holder] } ?? [] }

  mutating func sayOnce(_ line: String, topic: String? = nil) {
    if said.insert(topic ?? line).inserted { report(line) }
  }

  /// Logs each notice that is not a tick, once.
  mutating func sayFaults(_ notices: [JanitorCensus.Notice]) {
    for notice in notices where notice.mark != "well" {
      let line = notice.remedy.isEmpty ? notice.text : "\(notice.text); \(notice.remedy)"
      sayOnce(line, topic: notice.mark + notice.remedy)
    }
  }

  mutating func note(_ found: FolderScan.Result) {
    census.adopts = found.hasAdopted
    census.comparedAtMilliseconds = wallMilliseconds()
    scanned = (found.known, found.touched)
    (census.entries, census.bytes, census.known) = (found.entries, found.bytes, found.known)
    (census.absent, census.unreadable) = (found.absent, found.unreadable)
    tools = found.report.amountsByTool.map {
      Notice("well", "\(census.root): \($0.tool) has \($0.amount.text("entry"))", remedy: "")
    }
    kept = KeptNotices(found.report, root: census.root, step: remedyStep, agreeCommand: agreeCommand)
    setUp = SetUpNotices(folder.root, found.report)
    wrongUnit = folder.rules.hasDirectories ? folder.root.runner().flatMap(notice(aboutUnitIn:)) : nil
  }

  /// Recent verdicts weigh more.
  mutating func noteVerdict(isTouched: Bool) {
    verdicts = (verdicts.all + 1, verdicts.touched + (isTouched ? 1 : 0))
    if verdicts.all > Self.maxVerdicts { verdicts = (verdicts.all / 2, verdicts.touched / 2) }
  }

  /// Nil if the sidecar has heard the same a moment ago.
  mutating func censusToSend(
    _ link: JanitorLink?, _ space: SpaceStatus, _ references: RootReferences, at now: Int64
  ) -> JanitorCensus? {
    census.place = place
    census.accountsForSpace = link != nil || space.isDeciding
    // `chmod -R` is neither a backup nor a build, so there is nothing to say about it.
    let sweep = folder.lastSweep.flatMap { $0.hasRead || !isOfServer ? $0 : nil }
    (census.sweptAtMilliseconds, census.sweptFiles) = (sweep?.until, Int64(sweep?.files ?? 0))
    if sweep != nil, census.settings["sweeps"] == "auto" {
      sayOnce(
        "A program has touched the whole folder as a backup does. That does not count as use. \(Self.sweepAdvice)")
    }
    let judgement = folder.rules.settings.judgement
    census.settings["judged"] = judgement?.root == .plain && judgement?.mayBecomeTools == false ? "plain" : nil
    census.keptByTimes = [scanned, verdicts].map { $1 >= WalkOrder.minFiles && 2 * $1 > $0 ? $1 : 0 }.max() ?? 0
    if census.comparedAtMilliseconds != nil {
      let outOfReach = link.flatMap { kept?.limitOutOfReach($0, disk: folder.root.space) }
      let limits = [link.flatMap(size), outOfReach, wrongUnit, closureInDryRun].compactMap(\.self)
      census.notices = tools + (kept?.folders ?? []) + keptPaths(space) + directoriesOfOtherUsers
      census.notices += cautions + limits + space.notices + absentFolders
      census.notices += setUp?.notices ?? []
      // A janitor in the sidecar's process reports that as a fault of its hook.
      if link == nil, let fault = folder.home?.fault(in: census.root) {
        census.notices.append(Notice("fault", fault.description, remedy: fault.remedy ?? ""))
      }
      census.notices += references.notices(about: census.root, rightsRemedy: rightsRemedy)
    }
    sayFaults(census.notices)
    if let sent, sent.census == census, now - sent.at < Self.repeatMilliseconds { return nil }
    return census
  }

  mutating func noteSent(_ census: JanitorCensus, at now: Int64) { sent = (census, now) }

  private func keptPaths(_ space: SpaceStatus) -> [Notice] {
    var reasons: [KeepReason: KeptPaths.Group] = folder.kept.groups.filter { !KeptNotices.covers($0.key) }
    // Nothing looks at these entries again once the disk has room.
    if !space.isExceeded { reasons[.sharedBlocks] = nil }
    var groups = reasons.map { reason, group in
      (reason, folder.root.shown(Array(group.example.prefix(Self.maxShownPathBytes))), group.count)
    }
    if let failures = folder.trash?.failures, let first = failures.min(by: <) {
      groups.append((.undeletable(first.value), first.key, failures.count))
    }
    return groups.sorted { $0.1 < $1.1 }.map { reason, path, count in
      // Beside entries, every tool keeps some files of its own.
      if case .protected(.notAUnit(_, .some)) = reason, census.entries > 0 {
        return Notice("well", "\(reason.sentence(about: path, count: count)); \(reason.explanation.remedy)", remedy: "")
      }
      return Notice(
        (reason.explanation.mark ?? .note).rawValue, reason.sentence(about: path, count: count) + holder(for: reason),
        remedy: remedy(for: reason))
    }
  }

  private func holder(for reason: KeepReason) -> String {
    guard reason == .toolLock, let holder = folder.lockHolder else { return "" }
    return ": \(holder)"
  }

  private func remedy(for reason: KeepReason) -> String {
    let isAboutRights = [.undeletable(describe(EACCES)), .protected(.unreadable(describe(EACCES)))].contains(reason)
    return isAboutRights && isOfServer ? "\(rightsRemedy); or exclude it" : reason.explanation.remedy
  }

  /// The paths that cannot be deleted or read. A folder that cannot be read counts once.
  var undeletableCount: Int64 {
    let faults = folder.kept.groups.filter { $0.key.explanation.mark == .fault }
    let others = folder.kept.bytesOfOtherUsers.count + (folder.trash?.failures.count ?? 0)
    return Int64(faults.values.reduce(others) { $0 + $1.count })
  }

  /// A real start would find this out at once.
  private var closureInDryRun: Notice? {
    guard census.isDryRun, let closure = folder.root.closure else { return nil }
    return Notice("fault", "\(closure), so a start without the dry run would fail", remedy: closure.remedy ?? "")
  }

  /// The largest one by one, and the last of them with all smaller ones.
  private var directoriesOfOtherUsers: [Notice] {
    let all = folder.kept.bytesOfOtherUsers.sorted { ($0.value, $1.key.pathText) > ($1.value, $0.key.pathText) }
    let reason = KeepReason.ofAnotherUser
    return all.indices.prefix(Self.maxNamedDirectories).map { index in
      let named = index == Self.maxNamedDirectories - 1 ? all[index...] : all[index...index]
      let size = Figures.bytes(named.reduce(0) { $0 + $1.value })
      let sentence = reason.sentence(about: folder.root.shown(all[index].key), count: named.count)
      return Notice("fault", "\(sentence); that is at least \(size)", remedy: reason.explanation.remedy)
    }
  }

  /// Nil if the user's unit makes the right entries in the folder of this CI runner.
  private func notice(aboutUnitIn runner: ToolFolder) -> Notice? {
    let unit = folder.rules.settings.unit
    let start = "\(census.root) is a folder of \(runner.profile.name), and unit=\(unit.text)"
    let remedy = "\(Remedies.Setting.profileOfRunner.rawValue). An entry is then \(runner.profile.summary)"
    switch unit {
    case .depth(let depth) where depth != runner.layout.runner?.fittingDepth:
      return Notice("fault", "\(start) does not fit it: used and unused files share one lease", remedy: remedy)
    case .marker: return Notice("note", "\(start) leaves a part of it uncleaned", remedy: remedy)
    case .depth, .file, .projects: return nil
    }
  }

  private var cautions: [Notice] {
    var notices: [Notice] = []
    if let time = folder.tracker?.filter.ambiguousAt, time > folder.lastSweep?.until ?? 0 {
      notices.append(
        Notice(
          "note",
          "\(census.root): a program has read most files in order. It may be a build, so that has counted as use",
          remedy:
            "if it is a backup or a scanner, nothing will expire: set sweeps=ignore. A server's own reads count as use "
            + "too: if it reads its files to make an index, turn that off"))
    }
    notices += ForeignPaths.warnings.map { Notice("note", "\(census.root): \($0.text)", remedy: $0.remedy) }
    if folder.rules.hasDirectories || !tools.isEmpty, !OpenFiles.seesMachine {
      notices.append(
        Notice(
          "note",
          """
          \(census.root): /proc hides other containers or the locks, so a directory may be deleted while a \
          process works in it or, on overlayfs, has one of its files mapped
          """,
          remedy:
            "locks are still honoured; to see all processes, run it as root with --pid=host and without ProcSubset=pid")
      )
    }
    return notices
  }

  private func size(_ link: JanitorLink) -> Notice? {
    guard let marks = link.rules().policy.ownSize else { return nil }
    let text =
      "\(census.root): \(Figures.bytes(link.countedBytes)) count towards the limit of \(ByteSizeText.shortText(bytes: marks.highBytes))"
    guard link.usage.withLock({ $0.countsLengths(under: marks) }) else { return Notice("well", text, remedy: "") }
    return Notice(
      "note", "\(text), which was set by an earlier release and counts only the files' lengths",
      remedy: "set a different limit to count disk blocks, as du does")
  }

  /// Why uses may go unreported; nil if the kernel reports all, or none.
  func trackingFault(_ error: SystemError?) -> HearingFault? {
    if let error {
      return .folder(
        reason: "inotify cannot be used: \(error)",
        remedy: "raise fs.inotify.max_user_instances with sysctl, or set kernel=off and report uses in another way")
    }
    if folder.rules.settings.kernel == .auto, !folder.root.mount.isLocal {
      return .folder(
        reason: "it is on \(folder.root.mount.type), where the kernel may miss the uses of other machines",
        remedy:
          "set kernel=off and report uses by a log or over HTTP, or kernel=on if only this machine uses the folder; "
          + "a watch on the file server would miss the reads that its clients have cached")
    }
    guard let tracker = folder.tracker, tracker.unwatchedCount > 0 else { return nil }
    let wanted = max(1 << 20, 2 * (tracker.folderCount + tracker.unwatchedCount))
    return .folder(
      reason: "it has more folders than this user has inotify watches",
      remedy: "run `sysctl fs.inotify.max_user_watches=\(wanted)`, and put the setting into /etc/sysctl.d")
  }

  /// What would keep the entry if it expired now, and the reads that have not counted.
  func explain(_ question: JanitorLink.Question, _ layout: JanitorLayout) -> [String] {
    var sentences: [String] = []
    let request = DeletionRequest(.expired, lastUseMilliseconds: question.lastUseMilliseconds)
    if let path = try? layout.path(of: question.key), let entry = folder.finder.entry(path) {
      let facts = folder.facts(about: entry, request, checksProcesses: true)
      let ofJobs = folder.reasonsOfJobs(at: facts.nowMilliseconds)[path]
      let lasting = facts.verdict.reason.flatMap { $0.explanation.mark == nil ? nil : $0 }
      if let reason = lasting ?? ofJobs ?? facts.verdict.reason {
        sentences.append(reason.sentence(about: folder.root.shown(path)) + ".")
      }
    }
    guard folder.lastSweep?.until ?? .min > question.lastUseMilliseconds else { return sentences }
    return sentences + [
      "Later reads of the whole folder looked like a backup, and did not count as use. \(Self.sweepAdvice)"
    ]
  }
}

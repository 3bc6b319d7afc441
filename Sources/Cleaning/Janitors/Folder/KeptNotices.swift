import DeliveryCore
import FolderCore
import Glibc
import HostSupport
import Primitives

/// What `doctor` says about the paths that the last scan has found not to be entries.
struct KeptNotices {
  typealias Notice = JanitorCensus.Notice

  /// The largest folders one by one with their sizes, and the others in one line.
  private(set) var folders: [Notice] = []
  private let root: String
  private let agreeCommand: String?
  private let text: ReportText
  private let keptBytes: Int64
  private let largest: KeptGroups.Group?

  init(_ report: CleaningReport, root: String, step: @escaping Remedy.Step, agreeCommand: String?) {
    self.root = root
    self.agreeCommand = agreeCommand
    text = ReportText(report, root: root, step: step)
    keptBytes = report.kept.notEntryBytes
    largest = report.kept.notEntries.max { $0.bytes < $1.bytes }
    let (large, trifles) = ReportText.separateTrifles(of: report.kept.byFolder.filter { Self.covers($0.reason) })
    folders = large.map(notice(about:)) + [notice(aboutTrifles: trifles)].compactMap(\.self)
    for group in report.kept.byFolder where group.tool?.layout.runner != nil && group.bytes >= ReportText.trifleBytes {
      folders.append(notice(about: group))
    }
    if let files = report.kept.largeProgramFiles {
      let sentence = files.reason.sentence(about: text.absolute(files.example), count: files.count)
      folders.append(
        Notice(
          "note", "\(sentence); that is \(Figures.bytes(files.bytes))",
          remedy: Remedies.Setting.brokenUploads.rawValue))
    }
  }

  var holder: SpaceHolder {
    let example = largest.map { " (largest: \(text.absolute($0.isWholeFolder ? $0.place : $0.example)))" } ?? ""
    return SpaceHolder(
      "files in \(root) that are not entries\(example)", bytes: keptBytes, remedy: largest.map(wayOut) ?? "")
  }

  /// Whether `folders` names the paths that stay for this reason.
  static func covers(_ reason: KeepReason) -> Bool {
    reason.doubt != nil || reason == .protected(.checkout) || reason == .protected(.personalFolder)
  }

  private func notice(about group: KeptGroups.Group) -> Notice {
    let sentence = "\(text.sentence(about: group, naming: text.absolute)); that is \(Figures.bytes(group.bytes))"
    guard keepsRoot(group) else {
      return Notice("note", sentence, remedy: text.remedy(for: group.example, because: group.reason))
    }
    return Notice("fault", "nothing is cleaned: \(sentence)", remedy: wayOut(of: group))
  }

  private func keepsRoot(_ group: KeptGroups.Group) -> Bool {
    guard let doubt = group.reason.doubt, group.isWholeFolder, group.place.isEmpty else { return false }
    return doubt.kind != .cacheHome && doubt.kind != .besideProjects
  }

  private func notice(aboutTrifles groups: [KeptGroups.Group]) -> Notice? {
    guard let first = groups.first else { return nil }
    let size = Figures.bytes(groups.reduce(0) { $0 + $1.bytes })
    return Notice(
      "note",
      "\(root): nothing shows that these are caches, so they are kept: \(text.names(of: groups)); that is \(size)",
      remedy: text.remedy(for: first.example, because: first.reason))
  }

  /// Says so if what is kept defeats a limit, and names the largest part of it.
  func limitOutOfReach(_ link: JanitorLink, disk: statvfs?) -> Notice? {
    guard let largest, let limit = defeatedLimit(link, disk) else { return nil }
    let cause = "\(text.sentence(about: largest, naming: text.absolute)), and has \(Figures.bytes(largest.bytes))"
    return Notice(
      "fault",
      "\(root): the \(limit) cannot be kept, because \(Figures.bytes(keptBytes)) are not known to be a cache, and are "
        + "kept. \(cause)",
      remedy: wayOut(of: largest))
  }

  private func defeatedLimit(_ link: JanitorLink, _ disk: statvfs?) -> String? {
    let policy = link.rules().policy
    // The evictions make room for the kept bytes that count towards the limit.
    let uncountedBytes = keptBytes - (link.countedBytes - link.usedBytes)
    if let marks = policy.ownSize,
      KeptGroups.defeat(limitBytes: marks.highBytes, keptBytes: uncountedBytes, entryBytes: link.countedBytes)
    {
      return "size limit of \(ByteSizeText.shortText(bytes: marks.highBytes))"
    }
    guard keptBytes >= ReportText.trifleBytes, let floor = policy.freeSpace, let disk else { return nil }
    // If more is missing than is kept, other files are the cause too, and the account of the disk names all holders.
    let missingBytes = max(0, floor.bytes(ofDisk: disk.totalBytes) - disk.freeBytes) - link.usedBytes
    return (1...keptBytes).contains(missingBytes) ? "minimum free space of \(floor.shortText)" : nil
  }

  private func wayOut(of group: KeptGroups.Group) -> String {
    if let agreeCommand { return "`\(agreeCommand)` keeps the programs, and cleans the files that arrive beside them" }
    let remedy = text.remedy(for: group.example, because: group.reason)
    return remedy.isEmpty ? Remedies.ownProgram : remedy
  }
}

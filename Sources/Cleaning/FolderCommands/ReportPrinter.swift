import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import TextFormats

/// Prints what `clean` would delete, or has deleted.
package struct ReportPrinter {
  package enum Form {
    /// Only the totals, for a result whose preview the user has just read.
    case headline
    /// Only what could not be read or deleted.
    case faults
    case summary
    /// The totals, and then every entry.
    case list
    case json
  }

  private let form: Form
  private let step: @Sendable (Remedy, _ root: String) -> String
  private let write: (String) -> Void

  package init(
    _ form: Form, step: @escaping @Sendable (Remedy, _ root: String) -> String, write: @escaping (String) -> Void
  ) {
    self.form = form
    self.step = step
    self.write = write
  }

  package func show(_ cleaners: [FolderCleaner], isDone: Bool) {
    for cleaner in cleaners {
      for line in lines(of: cleaner, isDone: isDone) { write(line.printable) }
    }
  }

  /// The warnings about folders of which most stays, with the remedy if this form does not show it, and about paths that do
  /// not answer.
  func warnings(about cleaners: [FolderCleaner]) -> [String] {
    let ofFolders = cleaners.map(text(of:)).flatMap { text -> [String] in
      guard let warning = text.warningOfKeptFolders else { return [] }
      return ["Warning: \(warning)"] + (form == .faults ? text.remedyLines : [])
    }
    return ofFolders + ForeignPaths.warnings.map { "Warning: \($0.text); \($0.remedy)" }
  }

  private func text(of cleaner: FolderCleaner) -> ReportText {
    let root = cleaner.folder.root.path
    return ReportText(cleaner.report, root: root) { [step] in step($0, root) }
  }

  private func lines(of cleaner: FolderCleaner, isDone: Bool) -> [String] {
    let report = cleaner.report
    let text = text(of: cleaner)
    let isOnWord = !isDone && report.restOfRoot?.deleted.entries ?? 0 > 0 && cleaner.folder.restsOnUsersWord(report)
    let caution = isOnWord ? [text.warningOfMissingEvidence] : []
    let debris = "  old empty folders and dangling links \(isDone ? "deleted" : "to delete"): \(report.debrisCount)"
    let debrisLines = report.debrisCount > 0 ? [debris] : []
    switch form {
    case .headline: return [text.headline(isDone: isDone)] + debrisLines + text.singlePathLines
    case .faults: return report.kept.hasFault ? text.singlePathLines : []
    case .summary: return [text.headline(isDone: isDone)] + text.deletionLines + debrisLines + text.keptLines + caution
    case .list: return [text.headline(isDone: isDone)] + text.listLines + debrisLines + caution
    case .json: return [Self.json(report, text, isDone: isDone)]
    }
  }

  private static func json(_ report: CleaningReport, _ text: ReportText, isDone: Bool) -> String {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("root", text.absolute([]))
      writer.member("dry_run", !isDone)
      writer.member("entries", report.all.entries)
      writer.member("bytes", report.all.bytes)
      writer.member("deleted_entries", report.deleted.entries)
      writer.member("deleted_bytes", report.deleted.bytes)
      writer.member("deleted_folders_and_links", report.debrisCount)
      writer.member("in_use", report.kept.busyCount)
      let tools = report.caches.map(\.tool) + report.kept.groups.map(\.tool)
      writer.member("tools", texts: Set(tools.compactMap { $0?.profile.name }).sorted())
      writer.array("kept") { writer in
        for group in report.kept.byFolder + report.kept.byReason where group.reason.explanation.mark != nil {
          write(group, text, to: &writer)
        }
      }
      writer.array("list") { writer in
        for item in report.list { write(item, text, to: &writer) }
      }
    }
    return writer.bytes.pathText
  }

  private static func write(_ group: KeptGroups.Group, _ text: ReportText, to writer: inout JSONWriter) {
    writer.object { writer in
      writer.member("example", text.absolute(group.isWholeFolder ? group.place : group.example))
      writer.member("count", group.count)
      writer.member("bytes", group.bytes)
      writer.member("reason", group.reason.explanation.text)
    }
  }

  private static func write(_ item: CleaningReport.Item, _ text: ReportText, to writer: inout JSONWriter) {
    writer.object { writer in
      writer.member("path", text.absolute(item.path))
      writer.member("action", item.isDeleted ? "delete" : "keep")
      writer.member("bytes", item.bytes)
      if let idle = item.idleMilliseconds { writer.member("idle", idle / 1_000) }
      writer.member("reason", item.reason)
      if let remedy = text.remedy(for: item) { writer.member("remedy", remedy) }
    }
  }
}

import FolderCleaner
import FolderCore
import FolderIO
import Primitives
import SidecarCore
import SpaceRule

/// What `watch` has found at its start, and what would be deleted at once, in sentences.
package struct FolderPreview: Sendable {
  package let summary: String
  package private(set) var lines: [String] = []
  /// Whether the user has to be asked.
  package let deletesAtOnce: Bool
  package internal(set) var shortfall: Shortfall?
  package let settings: FolderSettings
  /// The patterns of `exclude` that have protected something.
  package let matchedPatterns: Set<String>

  /// By a pass of `clean`. `isDone`: it has deleted already.
  package init(_ cleaner: FolderCleaner, _ policy: CachePolicy, isDone: Bool, step: @escaping Remedy.Step) {
    self.init(cleaner.report, cleaner.folder, policy, leases: nil, verb: isDone ? "had to" : "would", step: step)
  }

  /// By a scan, whose entries go through leases.
  init(_ found: FolderScan.Result, of folder: CacheFolder, _ policy: CachePolicy, step: @escaping Remedy.Step) {
    self.init(found.report, folder, policy, leases: found.forecast?.delayed ?? .init(), verb: "would", step: step)
  }

  private init(
    _ report: CleaningReport, _ folder: CacheFolder, _ policy: CachePolicy, leases: LeaseForecast.Delayed?,
    verb: String, step: @escaping Remedy.Step
  ) {
    settings = folder.rules.settings
    matchedPatterns = report.matchedPatterns
    let hasUnits = report.caches.contains { $0.tool != nil || !$0.place.isEmpty }
    let noun = hasUnits ? "entry" : folder.rules.hasDirectories ? "directory" : "file"
    summary = "\(settings.root): \(report.all.text(noun))"
    lines = Self.expiryLines(report, policy, leases, noun: noun, verb: verb)
    lines += Self.spaceLines(report, folder, policy, usesLeases: leases != nil, verb: verb)
    if report.incomplete.entries > 0 {
      lines.append("\(report.incomplete.text(noun)) of Bazel or Nix \(verb) be deleted at once, for lack of a file.")
    }
    deletesAtOnce = !lines.isEmpty
    if lines.isEmpty { lines.append("Nothing would be deleted at once.") }
    let text = ReportText(report, root: settings.root, step: step)
    lines += report.amountsByTool.map { "  \($0.tool): \($0.amount.text("entry"))" }
    lines += text.deletionLines + text.keptLines
    if policy.hasLimitOnSpace, case .kept? = settings.judgement?.root, report.all.entries == 0 {
      lines.append("Warning: no limit on space can be kept here, because the whole folder stays.")
    }
    if folder.restsOnUsersWord(report) { lines.append(text.warningOfMissingEvidence) }
    if !settings.ignoresTimes, folder.root.mount.recording == .never {
      lines.append("It is mounted with noatime, so earlier reads have left no trace: all entries count as used now.")
    }
    if report.expired.entries > 0 { lines += folder.timeWarnings(after: report) }
    if settings.unit == .marker(FolderRules.cacheTag) {
      lines.append("Virtual environments such as .venv have this tag too; --exclude .venv keeps them.")
    }
  }

  private static func expiryLines(
    _ report: CleaningReport, _ policy: CachePolicy, _ leases: LeaseForecast.Delayed?, noun: String, verb: String
  ) -> [String] {
    let ttl = DurationText.text(milliseconds: policy.ttlMilliseconds)
    var lines: [String] = []
    if report.expired.entries > 0 {
      let subject = report.expired.entries == 1 ? "it has" : "they have"
      lines.append(
        "\(report.expired.text(noun)) \(verb) be deleted at once, because \(subject) been unused for \(ttl).")
    }
    if report.copiedCount > 0 {
      lines.append(
        "\(Figures.count(report.copiedCount)) of them have old times, but were created or copied here within \(ttl).")
    }
    if let leases, leases.amount.entries > 0 {
      let time = Figures.duration(seconds: Double(leases.longestMilliseconds) / 1_000)
      lines.append(
        "\(leases.amount.text(noun)) would be deleted within \(time) unless used: \(ttl) have passed, but a lease "
          + "also lasts for its window and its jitter.")
    }
    return lines
  }

  private static func spaceLines(
    _ report: CleaningReport, _ folder: CacheFolder, _ policy: CachePolicy, usesLeases: Bool, verb: String
  ) -> [String] {
    var lines: [String] = []
    if report.deleted.entries > report.expired.entries + report.incomplete.entries {
      let limits = [
        policy.ownSize.map { _ in "the size limit" }, policy.freeSpace.map { _ in "the minimum free space" },
      ]
      let bytes = Figures.bytes(report.deleted.bytes - report.expired.bytes - report.incomplete.bytes)
      lines.append(
        "The least recently used \(bytes) \(verb) be deleted at once, to keep \(limits.compactMap(\.self).joined(separator: " and "))."
      )
      if usesLeases, let marks = policy.ownSize {
        lines.append(
          """
          Above the size limit, entries are evicted until the cache is down to the limit's low threshold, \
          \(Figures.bytes(marks.lowBytes)).
          """)
      }
      if usesLeases, policy.freeSpace != nil {
        lines.append(
          """
          When free space falls below the minimum, entries are evicted until the free space is an eighth above the \
          minimum. But \(SpacePlan.ruleForRecentEntries).
          """)
      }
    }
    if let disk = folder.root.space, report.all.entries > 0,
      disk.f_favail < policy.freeInodes?.bytes(ofDisk: Int64(clamping: disk.f_files)) ?? 0
    {
      lines.append("The least recently used entries would be deleted at once, because too few inodes are free.")
    }
    return lines
  }
}

import ArgumentParser
import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import Primitives
import SpaceRule

/// `leasehold clean` by the files' times: the preview, the question, the deletion and the exit code.
struct CleanDialogue {
  private let options: CleanCommand
  private let cleaning: CleaningRun

  init(options: CleanCommand, run: CleaningRun) {
    self.options = options
    cleaning = run
  }

  private var cleaners: [FolderCleaner] { cleaning.cleaners }

  func run() throws {
    warnOfNoAtime()
    var resultForm = options.form
    if options.dryRun || !options.yes {
      ProgressLine.show { cleaning.preview(awaitsApproval: !options.dryRun) }
      if options.dryRun { return try finishDryRun() }
      guard cleaners.contains(where: \.report.deletesAnything) else { return try finish(resultForm) }
      try ask()
      if resultForm == .summary { resultForm = .headline }
    }
    CleaningSignals.handle()
    ProgressLine.show { cleaning.delete() }
    try finish(resultForm)
  }

  private func warnOfNoAtime() {
    for cleaner in cleaners where !cleaner.seesReads {
      let warning =
        """
        \(cleaner.folder.root.path) is mounted with noatime, so its times do not show what is used. Nothing is \
        deleted for its age, and a size or free-space limit deletes the oldest files. --ignore-times treats the \
        last write as the last use, and `leasehold watch` sees every use.
        """
      Console.complain(warning.printable)
    }
  }

  private func warnOfUncertainOrder() {
    for cleaner in cleaners where cleaner.report.isOrderUncertain {
      let warning =
        """
        Warning: the limit takes entries of \(cleaner.folder.root.path) that were read within the last day. Their \
        order of use is unknown, because relatime records only one read a day. `leasehold watch` and \
        `leasehold clean DIR -- COMMAND` see every use.
        """
      Console.complain(warning.printable)
    }
  }

  private func ask() throws(CommandFailure) {
    // Standard output is for the one result that a program reads.
    if options.json {
      show(.summary, isDone: false, write: Console.complain)
    } else {
      show(options.list ? .list : .summary, isDone: false)
    }
    guard Console.asks("Delete them for good?") else {
      throw CommandFailure("nothing was deleted; answer y, or give --yes to delete without the question")
    }
    cleaning.approve()
  }

  private func show(_ form: ReportPrinter.Form, isDone: Bool, write: @escaping (String) -> Void = Console.say) {
    let printer = ReportPrinter(form, step: options.remedyStep, write: write)
    printer.show(cleaners, isDone: isDone)
    if cleaners.count > 1, form != .json, form != .faults {
      let sum = cleaners.reduce(into: CleaningReport.Amount()) { $0 += $1.report.deleted }
      write("Together: \(isDone ? "deleted" : "would delete") \(sum.text("entry"))")
    }
    guard form != .headline else { return }
    for warning in printer.warnings(about: cleaners) { Console.complain(warning.printable) }
    for cleaner in cleaners where cleaner.report.expired.entries > 0 {
      for warning in cleaner.folder.timeWarnings(after: cleaner.report) {
        Console.complain("Warning: \(warning.printable)")
      }
    }
    // Under cron, a busy cache would send this with every run.
    if form != .faults { warnOfUncertainOrder() }
    for warning in options.rules.folder.warningsOfIdlePatterns(after: cleaners) { Console.complain(warning.printable) }
    guard !isDone else { return }
    for warning in cleaners.compactMap({ $0.complaintAfterStoringOwnReads() }) {
      Console.complain("Warning: \(warning.printable)")
    }
    for shortfall in cleaning.shortfalls { Console.complain("Warning: \(shortfall.sentence.printable)") }
  }

  private func finishDryRun() throws(CommandFailure) {
    show(options.form == .faults ? .summary : options.form, isDone: false)
    for cleaner in cleaners where cleaner.report.kept.groups.contains(where: { $0.reason == .referrersNotRead }) {
      throw CommandFailure(
        "the preview of \(cleaner.folder.root.path) lacks the files of Bazel and Nix: run it as their owner, or as root"
      )
    }
  }

  private func finish(_ form: ReportPrinter.Form) throws {
    show(form, isDone: true)
    let complaintsOfOwnReads = cleaners.compactMap { $0.complaintAfterStoringOwnReads() }
    if cleaningProgress.isStopped {
      Console.complain("interrupted: the caches are valid, and the next run continues the cleaning")
      throw ExitCode(128 + SIGINT)
    }
    if let message = cleaners.lazy.compactMap(limitNotReached).first {
      throw CommandFailure(message, code: .limitNotReached)
    }
    if let message = complaintsOfOwnReads.first { throw CommandFailure(message) }
    if cleaners.contains(where: \.report.kept.hasFault) { throw ExitCode.failure }
  }

  private func limitNotReached(by cleaner: FolderCleaner) -> String? {
    let root = cleaner.folder.root.path
    let report = cleaner.report
    let rest = "the rest is in use, protected or linked from elsewhere"
    if let maxBytes = cleaning.limits.maxBytes {
      if report.remainingBytes > maxBytes {
        return "\(root) still has \(Figures.bytes(report.remainingBytes)): \(rest)"
      }
      let keptBytes = report.kept.notEntryBytes
      if KeptGroups.defeat(limitBytes: maxBytes, keptBytes: keptBytes, entryBytes: report.remainingBytes) {
        return
          "\(root) still has \(Figures.bytes(report.remainingBytes + keptBytes)), because \(Figures.bytes(keptBytes)) "
          + "are not known to be a cache"
      }
    }
    let missingBytes = cleaning.missingFreeBytes(of: cleaner)
    let missingInodes = cleaning.missingInodes(of: cleaner)
    guard missingBytes > 0 || missingInodes > 0 else { return nil }
    let missing = missingBytes > 0 ? Figures.bytes(missingBytes) : Figures.count(missingInodes, "inode")
    let hidden = cleaner.retention.recording == .daily ? ", and under relatime all that was read within a day" : ""
    let cause =
      cleaning.hasFreedLittle
      ? "the deletions have freed little: look for snapshots and links"
      : "other files fill the disk, or \(rest); \(SpacePlan.ruleForRecentEntries)\(hidden)"
    return "the disk of \(root) lacks \(missing); \(cause)"
  }
}

import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import SystemCalls

/// `leasehold clean` around a job. Standard output is the job's, so all messages go to standard error. A problem with a folder only
/// means that nothing is deleted in it, and never stops the job.
struct CleanJob {
  /// One folder after a job.
  struct Outcome {
    let cleaner: FolderCleaner
    let record: JobRecord
    let ttlMilliseconds: Int64?
  }

  let options: CleanCommand

  /// `clean DIR… -- COMMAND`
  func wrapCommand() throws {
    let ttl = try options.jobTTLMilliseconds()
    let watches = forEachFolder { root in try JobWatch(options.cleaner(of: root)) }
    let end: WrappedCommand.End
    do {
      var command = try WrappedCommand(options.command)
      end = try command.wait { for watch in watches { watch.catchUp() } }
    } catch let failure as WrappedCommand.StartFailure {
      say(failure.reason)
      WrappedCommand.exit(like: .code(failure.code))
    }
    if let reason = Self.reasonToKeepAll(after: end) {
      say("nothing is deleted, because the command \(reason)")
      WrappedCommand.exit(like: end)
    }
    let outcomes = watches.compactMap { watch in
      unlessInDoubt(watch.cleaner.folder.root.path) {
        Outcome(cleaner: watch.cleaner, record: try watch.finish(), ttlMilliseconds: ttl)
      }
    }
    deleteUnused(outcomes)
  }

  private static func reasonToKeepAll(after end: WrappedCommand.End) -> String? {
    switch end {
    case .signal(let number): "was killed by signal \(number)"
    case .code(0): WrappedCommand.wasInterrupted ? "was interrupted" : nil
    case .code(let code): "has ended with code \(code)"
    }
  }

  func deleteUnused(_ outcomes: [Outcome]) {
    CleaningSignals.handle()
    let ordered = FolderCleaner.joined(outcomes.map(\.cleaner), typedPaths: options.folders)
    for outcome in ordered.flatMap({ cleaner in outcomes.filter { $0.cleaner === cleaner } }) {
      let cleaner = outcome.cleaner
      let plan = cleaner.plan(after: outcome.record, ttlMilliseconds: outcome.ttlMilliseconds)
      for cache in plan.ignoredCaches.map(cleaner.folder.root.shown).sorted() {
        inform("nothing is deleted in \(cache), because the job has used nothing of it")
      }
      if cleaner.folder.rules.settings.isDryRun {
        cleaner.preview()
        continue
      }
      cleaner.delete()
      if outcome.ttlMilliseconds != nil, let reason = cleaner.save(plan.uses) {
        say("the uses were not saved: \(reason)")
      }
    }
    let cleaners = outcomes.map(\.cleaner)
    let printer = ReportPrinter(options.form, step: options.remedyStep) {
      options.json ? Console.complain($0) : say($0)
    }
    for cleaner in cleaners { printer.show([cleaner], isDone: !cleaner.folder.rules.settings.isDryRun) }
    for warning in printer.warnings(about: cleaners) { say(warning) }
    for warning in options.rules.folder.warningsOfIdlePatterns(after: cleaners) { say(warning) }
  }

  /// Leaves out the folders that do not exist, are refused, or for which `body` throws.
  func forEachFolder<Result>(_ body: (_ root: String) throws -> Result) -> [Result] {
    let roots = options.roots
    return roots.compactMap { root in
      guard realPath(root) != nil else {
        // The first job finds no cache, and all that it leaves is used.
        inform("nothing is deleted in \(root), because it does not exist yet")
        return nil
      }
      return unlessInDoubt(root) {
        try CleanCommand.refuseNesting(of: root, in: roots)
        return try body(root)
      }
    }
  }

  private func unlessInDoubt<Result>(_ root: String, _ body: () throws -> Result) -> Result? {
    do { return try body() } catch {
      say("nothing is deleted in \(root): \((error as? FolderError)?.reason ?? "\(error)")")
      return nil
    }
  }

  func inform(_ line: String) { if !options.quiet { say(line) } }

  private func say(_ line: String) { Console.complain("leasehold clean: \(line.printable)") }
}

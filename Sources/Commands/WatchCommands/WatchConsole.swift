import CacheSidecar
import CommandSupport
import FolderCommands
import FolderCore
import FolderIO
import Janitors
import LeaseholdAdapters
import Synchronization

/// What `leasehold watch` tells and asks about one folder. The folder is watched while the question is open.
final class WatchConsole: JanitorProgram.Owner, JanitorProgram.EngineOwner {
  private enum State {
    case scanning
    /// For the answer to the question.
    case waiting
    case agreed
    case declined
  }

  static let refusal = CommandFailure(
    "nothing was deleted; answer y, give --yes to delete without the question, or try --dry-run")
  static let lateRefusal = CommandFailure(
    "the watch was declined, and only what you had agreed to before was deleted; answer y, or give --yes")

  var watch: LocalWatch { folder.watch }
  var jointPreview: JointPreview { question.jointPreview }
  var remedyStep: Remedy.Step { folder.remedyStep }
  var agreeCommand: String { folder.consent.command(for: folder.root) }
  private let folder: WatchedFolder
  private let options: WatchCommand
  private let hadFirstPass: Bool
  private let patterns: PatternCheck
  private let question: WatchQuestion
  private let decided: @Sendable (_ agrees: Bool) -> Void
  private let state = Mutex(State.scanning)
  /// What `leasehold set` had stored before this start.
  private let overrides = Mutex<[String: String]?>(nil)
  /// The file system of the preview. Opening the root once more for it would look like another program's listing.
  private let previewedFileSystem = Mutex<String?>(nil)

  init(
    _ folder: WatchedFolder, _ options: WatchCommand, hadFirstPass: Bool, patterns: PatternCheck,
    question: WatchQuestion, decided: @escaping @Sendable (Bool) -> Void
  ) {
    self.folder = folder
    self.options = options
    self.hadFirstPass = hadFirstPass
    self.patterns = patterns
    self.question = question
    self.decided = decided
  }

  var hasAgreed: Bool { state.withLock { if case .agreed = $0 { true } else { false } } }
  var isWithoutYes: Bool { !hasAgreed && state.withLock { if case .scanning = $0 { false } else { true } } }

  func say(_ line: String) {
    // `--install` runs only until the questions are answered, and the unit has the log.
    if options.install, hasAgreed { return }
    Console.say(options.places.count > 1 ? "\(watch.cache): \(line)" : line)
  }

  func objection(to root: FolderRoot) -> FolderError? {
    guard !options.dryRun else { return nil }
    if let objection = folder.consent.objection(to: root) { return objection }
    previewedFileSystem.withLock { $0 = root.mount.identity }
    if hasAgreed { recordFileSystem() }
    return nil
  }

  private func recordFileSystem() {
    if let identity = previewedFileSystem.withLock({ $0 }) { watch.note(.fileSystem, identity) }
  }

  /// Called when the stored rules are known, before anything is evicted.
  func begin(_ sidecar: Sidecar) async throws {
    guard let cache = sidecar.caches[watch.cache] else { return }
    let former = cache.rules.overrides
    for line in try await folder.flags.apply(to: cache, of: sidecar) + [cache.rules.summary] { say(line) }
    if !options.rules.exclude.isEmpty { say("Excluded: \(options.rules.exclude.joined(separator: ", "))") }
    if cache.rules.overrides != former { overrides.withLock { $0 = former } }
  }

  /// Without a yes, the changed flags leave no trace.
  func end(_ sidecar: Sidecar) async {
    guard !hasAgreed, let former = overrides.withLock({ $0 }), let cache = sidecar.caches[watch.cache] else { return }
    do { try await sidecar.set(former, of: cache, appliesNow: false) } catch {
      say("`leasehold set` has to be repeated: \(error)")
    }
  }

  func wantsPreview(isFirst: Bool) -> Bool {
    if hadFirstPass { return false }
    // A separate janitor may have kept the folder so far, or the data may be lost. Only a person is asked then.
    let hasNewFlags = watch[.agreed] == nil || folder.flags.haveChanged
    return isFirst || Console.hasPerson && !hasAgreed && hasNewFlags
  }

  func show(_ preview: FolderPreview, wasWanted: Bool) {
    let details = preview.lines + (preview.shortfall.map { [$0.sentence] } ?? [])
    let lines = hadFirstPass ? [] : [preview.summary] + (wasWanted ? details : [])
    patterns.add(preview.settings, matched: preview.matchedPatterns)
    show(lines, asks: wasWanted && preview.deletesAtOnce)
  }

  var wantsEnginePreview: Bool { wantsPreview(isFirst: watch[.agreed] == nil) }

  func show(_ preview: EnginePreview, wasWanted: Bool) {
    patterns.add(FolderSettings(root: folder.root), matched: preview.matchedPatterns)
    show(([preview.summary] + preview.lines).map(\.printable), asks: wasWanted && preview.deletes)
  }

  private func show(_ lines: [String], asks: Bool) {
    // A janitor that has failed begins again with its preview.
    let isFirstPreview = state.withLock { $0 == .scanning }
    if asks, !options.yes, !options.dryRun {
      guard isFirstPreview else { return }
      question.add(lines, about: folder.root, isEngine: folder.engine != nil)
      return state.withLock { $0 = .waiting }
    }
    if isFirstPreview { question.pass() }
    for line in lines { Console.say(line) }
    state.withLock { $0 = .agreed }
    announce()
  }

  private func announce() {
    if !options.dryRun { watch.note(.agreed, "") }
    recordFileSystem()
    // After a dry run, the same flags are still new.
    if !options.dryRun || watch[.flags] == nil { folder.flags.store() }
    guard !options.install else { return decided(true) }
    let flags = folder.consent.dataFlag.isEmpty ? "" : " --api \(watch.address) --cache \(watch.cache)"
    let mode = options.dryRun ? " as a dry run, which deletes nothing" : ""
    Console.say(
      "watching \(folder.root)\(mode); see `leasehold ls\(flags)`, `doctor` and `open`. Data and sockets: \(watch.dataDirectory)"
    )
    decided(true)
  }

  func agrees() -> Bool {
    state.withLock { state in
      guard state == .waiting, let agrees = question.answer(about: folder.root) else { return }
      state = agrees ? .agreed : .declined
      if agrees { announce() } else { decided(false) }
    }
    return hasAgreed
  }
}

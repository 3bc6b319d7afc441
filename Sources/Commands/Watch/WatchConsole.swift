import Adapters
import CacheSidecar
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import Janitors
import Synchronization

/// What `leasehold watch` tells and asks about one folder. The folder is watched while the question is open.
final class WatchConsole: JanitorProgram.Owner, JanitorProgram.EngineOwner {
  private enum State {
    case scanning
    /// These lines wait until no other folder's question is open.
    case waiting([String])
    /// With what has been typed so far.
    case asking([UInt8])
    case agreed
    case declined
  }

  static let question = "Delete them, and keep the folder clean from now on? [y/N]"
  private static let engineQuestion = "Remove what is unused from this engine from now on? [y/N]"
  static let refusal = CommandFailure(
    "nothing was deleted; answer y, give --yes to delete without the question, or try --dry-run")
  private static let maxAnswerBytes = 256
  private static let isAsking = Atomic(false)

  var watch: LocalWatch { folder.watch }
  var remedyStep: Remedy.Step { folder.remedyStep }
  private let folder: WatchedFolder
  private let options: WatchCommand
  private let hadFirstPass: Bool
  private let patterns: PatternCheck
  private let decided: @Sendable (_ agrees: Bool) -> Void
  private let state = Mutex(State.scanning)
  /// What `leasehold set` had stored before this start.
  private let overrides = Mutex<[String: String]?>(nil)
  /// The file system of the preview. Opening the root once more for it would look like another program's listing.
  private let previewedFileSystem = Mutex<String?>(nil)

  init(
    _ folder: WatchedFolder, _ options: WatchCommand, hadFirstPass: Bool, patterns: PatternCheck,
    decided: @escaping @Sendable (Bool) -> Void
  ) {
    self.folder = folder
    self.options = options
    self.hadFirstPass = hadFirstPass
    self.patterns = patterns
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
    return isFirst || Self.hasPerson && !hasAgreed && hasNewFlags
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
    if asks, !options.yes, !options.dryRun {
      return state.withLock { $0 = .waiting(lines) }
    }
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
    let flags = options.dataDir != nil ? " --api \(watch.address) --cache \(watch.cache)" : ""
    let mode = options.dryRun ? " as a dry run, which deletes nothing" : ""
    Console.say(
      "watching \(folder.root)\(mode); see `leasehold ls\(flags)`, `doctor` and `open`. Data and sockets: \(watch.dataDirectory)"
    )
    decided(true)
  }

  func agrees() -> Bool {
    state.withLock { state in
      if case .waiting(let lines) = state, !Self.isAsking.exchange(true, ordering: .acquiring) {
        for line in lines + [folder.engine == nil ? Self.question : Self.engineQuestion] { Console.say(line) }
        state = .asking([])
      }
      guard case .asking(var typed) = state else { return }
      guard let agrees = Self.answer(&typed, waitMilliseconds: 0) else {
        state = .asking(typed)
        return
      }
      state = agrees ? .agreed : .declined
      guard agrees else { return decided(false) }
      announce()
      Self.isAsking.store(false, ordering: .releasing)
    }
    return hasAgreed
  }

  /// A job in the background would be stopped when it reads.
  static var hasPerson: Bool { isatty(STDIN_FILENO) == 1 && [-1, getpgrp()].contains(tcgetpgrp(STDIN_FILENO)) }

  static func ask(_ question: String) -> Bool {
    Console.say(question)
    var typed: [UInt8] = []
    return answer(&typed, waitMilliseconds: -1) == true
  }

  /// Reads what has been typed. Nil before the end of the line or of the input.
  private static func answer(_ typed: inout [UInt8], waitMilliseconds: Int32) -> Bool? {
    var waiting = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    while poll(&waiting, 1, waitMilliseconds) > 0 {
      var byte: UInt8 = 0
      guard read(STDIN_FILENO, &byte, 1) == 1, byte != UInt8(ascii: "\n"), typed.count < maxAnswerBytes else {
        return ["y", "yes"].contains(String(decoding: typed, as: UTF8.self).filter { !$0.isWhitespace }.lowercased())
      }
      typed.append(byte)
    }
    return nil
  }
}

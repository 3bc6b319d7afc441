import Glibc
import HostSupport
import Janitors
import Synchronization

/// What `leasehold watch` tells and asks. The folder is watched while the question is open.
final class WatchConsole: JanitorProgram.Owner {
  private enum State {
    case scanning
    /// With what has been typed so far.
    case asking([UInt8])
    case agreed
    case declined
  }

  private static let maxAnswerBytes = 256

  private let root: String
  private let watch: LocalWatch
  private let isDryRun: Bool
  private let needsAnswer: Bool
  private let showsAPI: Bool
  private let state = Mutex(State.scanning)

  /// `showsAPI`: other commands do not find this watch by themselves.
  init(root: String, _ watch: LocalWatch, isDryRun: Bool, needsAnswer: Bool, showsAPI: Bool) {
    (self.root, self.watch, self.isDryRun, self.needsAnswer, self.showsAPI) = (
      root, watch, isDryRun, needsAnswer, showsAPI
    )
  }

  var isWithoutYes: Bool {
    state.withLock { state in
      switch state {
      case .asking, .declined: true
      case .scanning, .agreed: false
      }
    }
  }

  func show(_ preview: FolderPreview, isFirst: Bool) {
    // A separate janitor may have kept the folder so far, or the data may be lost. Only a person is asked then.
    let isFirst = isFirst || isatty(STDIN_FILENO) == 1 && access(watch.agreementFile, F_OK) != 0
    let asks = isFirst && preview.deletesAtOnce && needsAnswer && !isDryRun
    for line in [preview.summary] + (isFirst ? preview.lines : []) { Console.say(line) }
    state.withLock { $0 = asks ? .asking([]) : .agreed }
    if asks { Console.say("Delete them, and keep the folder clean from now on? [y/N]") } else { begin() }
  }

  private func begin() {
    if !isDryRun, access(watch.agreementFile, F_OK) != 0, let reason = WholeFile.replace(watch.agreementFile, with: [])
    {
      Console.say("the next start may ask again: \(reason)")
    }
    let flags = showsAPI ? " --api \(watch.address) --cache \(watch.cache)" : ""
    let mode = isDryRun ? " as a dry run, which deletes nothing" : ""
    Console.say(
      "watching \(root)\(mode); see `leasehold ls\(flags)`, `doctor` and `open`. Data and sockets: \(watch.dataDirectory)"
    )
  }

  func agrees() -> Bool {
    state.withLock { state in
      if case .asking(var typed) = state {
        let isComplete = Self.read(into: &typed)
        let answer = String(decoding: typed, as: UTF8.self).filter { !$0.isWhitespace }.lowercased()
        state = !isComplete ? .asking(typed) : answer == "y" || answer == "yes" ? .agreed : .declined
        if case .agreed = state { begin() }
        if case .declined = state { kill(getpid(), SIGTERM) }
      }
      if case .agreed = state { return true } else { return false }
    }
  }

  /// Reads what has been typed, without waiting. Returns true at the end of the line or of the input.
  private static func read(into typed: inout [UInt8]) -> Bool {
    var waiting = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    while poll(&waiting, 1, 0) > 0 {
      var byte: UInt8 = 0
      guard Glibc.read(STDIN_FILENO, &byte, 1) == 1, byte != UInt8(ascii: "\n"), typed.count < maxAnswerBytes else {
        return true
      }
      typed.append(byte)
    }
    return false
  }
}

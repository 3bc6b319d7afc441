import ArgumentParser
import CommandSupport
import FolderCleaner
import FolderIO
import Glibc
import Synchronization
import SystemCalls

/// The signals that another process has sent, as bits. The terminal sends its signals to the command as well.
private let pendingSignals = Atomic<UInt64>(0)

/// `leasehold clean DIR… -- COMMAND`. Standard output is the command's, so all messages go to standard error.
struct CleanJob {
  private static let pollMilliseconds: Int32 = 20
  private static let passedSignals = CleaningSignals.stopping + [SIGQUIT, SIGUSR1, SIGUSR2]
  /// A shell's code for a command that it cannot find.
  private static let notStarted: Int32 = 127

  let options: CleanCommand
  let ttlMilliseconds: Int64?

  func run() throws {
    // The first job finds no cache, and all that it leaves is used.
    let absent = options.folders.filter { realPath($0) == nil }
    for folder in absent { say("nothing is deleted in \(folder), because it does not exist yet") }
    let cleaners = try options.cleaners(of: options.folders.filter { !absent.contains($0) })
    let watches = cleaners.compactMap { cleaner in
      unlessInDoubt(cleaner) { () throws(JobWatch.Failure) in try JobWatch(cleaner) }
    }
    let code = try runCommand { for watch in watches { watch.catchUp() } }
    guard code == 0, !cleaningProgress.isStopped else {
      say("nothing is deleted, because the command \(code == 0 ? "was interrupted" : "has ended with code \(code)")")
      throw ExitCode(code)
    }
    let planned = watches.filter { watch in
      unlessInDoubt(watch.cleaner) { () throws(JobWatch.Failure) in try watch.plan(ttlMilliseconds: ttlMilliseconds) }
        != nil
    }
    for watch in planned {
      for cache in watch.unusedCaches {
        say("nothing is deleted in \(cache), because the command has used nothing of it")
      }
      if options.dryRun { watch.cleaner.preview() } else { watch.cleaner.delete() }
      if ttlMilliseconds != nil, !options.dryRun, let reason = watch.saveUses() {
        say("the uses were not saved: \(reason)")
      }
    }
    let report = ReportPrinter(options.form) { line in
      if options.json { Console.complain(line) } else { say(line) }
    }
    report.show(planned.map(\.cleaner), isDone: !options.dryRun)
  }

  private func say(_ line: String) { Console.complain("leasehold clean: \(line.printable)") }

  private func unlessInDoubt<Result>(_ cleaner: FolderCleaner, _ body: () throws(JobWatch.Failure) -> Result) -> Result?
  {
    do { return try body() } catch { say("nothing is deleted in \(cleaner.folder.root.path): \(error)") }
    return nil
  }

  /// Returns the exit code as a shell would.
  private func runCommand(meanwhile: () -> Void) throws -> Int32 {
    var action = sigaction()
    action.sa_flags = SA_SIGINFO | SA_RESTART
    action.__sigaction_handler.sa_sigaction = { number, info, _ in
      // A command may end early with code 0, and has then not used all that it needs.
      if number != SIGUSR1, number != SIGUSR2 { cleaningProgress.stop() }
      if info?.pointee.si_code ?? 0 <= 0 { pendingSignals.bitwiseOr(1 << number, ordering: .relaxed) }
    }
    // A handler must not be the first to touch a global variable.
    _ = (cleaningProgress, pendingSignals.load(ordering: .relaxed))
    for number in Self.passedSignals { sigaction(number, &action, nil) }
    signal(SIGCHLD, SIG_DFL)
    let child: ChildProcess
    do {
      child = try ChildProcess(
        options.command[0], options.command, environment: ChildProcess.environment, inheritsHangUp: true)
    } catch {
      say(error.description)
      throw ExitCode(Self.notStarted)
    }
    var status: Int32 = 0
    while case let ended = waitpid(child.id, &status, WNOHANG), ended != child.id {
      guard ended == 0 else { throw CommandFailure("the command's end is unknown: \(describe(errno))") }
      let pending = pendingSignals.exchange(0, ordering: .relaxed)
      for number in Self.passedSignals where pending & 1 << number != 0 { kill(child.id, number) }
      meanwhile()
      poll(nil, 0, Self.pollMilliseconds)
    }
    return ChildProcess.exitCode(ofStatus: status)
  }
}

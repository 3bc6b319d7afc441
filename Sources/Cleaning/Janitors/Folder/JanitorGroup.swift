import Glibc
import HostSupport
import NIOPosix
import Synchronization

/// Janitors of one directory in one process, one for each event socket. The nodes that share a cache decide about its
/// files independently of each other.
package struct JanitorGroup {
  /// What the other threads tell the calling one, and the reverse.
  private final class Board: Sendable {
    struct State {
      var lines: [String] = []
      var running: Int
      /// The sockets to which a janitor has been connected.
      var connected: Set<String> = []
      var failure: JanitorError?
      var isStopping = false
    }
    let state: Mutex<State>

    init(running: Int) { state = Mutex(State(running: running)) }
  }

  private static let pollMilliseconds: Int32 = 50

  private let programs: [JanitorProgram]

  /// `program` has the settings of all. The first janitor takes over the files that earlier runs have left in the trash.
  package init(_ program: JanitorProgram, eventSocketPaths: [String]) {
    programs = eventSocketPaths.enumerated().map { index, path in
      var one = program
      one.eventSocketPath = path
      one.takesLeftovers = index == 0
      return one
    }
  }

  /// Does the same as `JanitorProgram.run`, for all of them. The first error ends all. `connected` is called when every
  /// janitor has been connected. All calls come on the calling thread.
  package func run(_ control: JanitorProgram.Control) throws(JanitorError) {
    if programs.count == 1 { return _ = try programs[0].run(control) }
    // The process changes its user before there are other threads.
    try JanitorUser.assume(ownerOf: programs[0].folder.root)
    let board = Board(running: programs.count)
    let threads = NIOThreadPool(numberOfThreads: programs.count)
    threads.start()
    for program in programs {
      threads.submit { state in
        if case .active = state { Self.run(program, board) }
      }
    }
    var isAnnounced = false
    while true {
      let state = board.state.withLock { state in
        defer { state.lines = [] }
        return state
      }
      for line in state.lines { control.report(line) }
      if state.connected.count == programs.count, !isAnnounced {
        isAnnounced = true
        control.connected()
      }
      if state.running == 0 { break }
      if control.isStopped() || state.failure != nil { board.state.withLock { $0.isStopping = true } }
      poll(nil, 0, Self.pollMilliseconds)
    }
    do { try threads.syncShutdownGracefully() } catch {
      preconditionFailure("the janitors' threads were stopped twice")
    }
    if let failure = board.state.withLock({ $0.failure }) { throw failure }
  }

  private static func run(_ program: JanitorProgram, _ board: Board) {
    var failure: JanitorError?
    do throws(JanitorError) {
      try program.run(
        .init(
          isStopped: { board.state.withLock { $0.isStopping } },
          report: { line in board.state.withLock { $0.lines.append("\(program.eventSocketPath): \(line)") } },
          connected: { board.state.withLock { _ = $0.connected.insert(program.eventSocketPath) } }))
    } catch { failure = error }
    board.state.withLock { state in
      state.failure = state.failure ?? failure
      state.running -= 1
    }
  }
}

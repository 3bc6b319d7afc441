import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import Logging
import NIOCore
import Primitives
import Synchronization

/// What the callbacks of one process share. The simulator replaces the clock and the servers.
package final class CallbackSite: Sendable {
  static let lookInterval: Duration = .seconds(1)
  /// After a round, answers gather for this time, because each round is a write to the store.
  static let gathering: Duration = .milliseconds(20)
  private static let stopPatience: Duration = .seconds(2)
  private static let retryPauses = Backoff(firstMilliseconds: 50, longestMilliseconds: 1_000)

  let link: any CallbackLink
  let executor: (any TaskExecutor)?
  let dataDirectory: String
  let isTemporary: Bool
  let clock: SidecarClock
  /// Takes the socket's path.
  let server: @Sendable (String) -> any CalledServer
  /// The sockets whose next connection belongs to an event of the CI engine. See `CallbackState.isRefused`.
  private let reservedSockets = Mutex<Set<String>>([])

  /// The tasks of the callbacks run on `eventLoop`, which also has their connections. So a call changes no thread.
  package init(
    _ link: any CallbackLink, on eventLoop: (any EventLoop)?, dataDirectory: String, isTemporary: Bool = false,
    clock: SidecarClock = .system, server: @escaping @Sendable (String) -> any CalledServer = ServerCalls.init
  ) {
    self.link = link
    self.dataDirectory = dataDirectory
    self.isTemporary = isTemporary
    self.clock = clock
    self.server = server
    executor = eventLoop.map(LoopExecutor.init)
  }

  var now: MonotonicTime { MonotonicTime(nanoseconds: 0).advanced(byMilliseconds: clock.monotonicMilliseconds()) }

  func isReserved(_ socket: String) -> Bool { reservedSockets.withLock { !$0.isEmpty && $0.contains(socket) } }

  func reserve(_ socket: String, _ isReserved: Bool) {
    reservedSockets.withLock { if isReserved { $0.insert(socket) } else { $0.remove(socket) } }
  }

  /// Returns false if the task is cancelled.
  @discardableResult
  func pause(_ time: Duration) async -> Bool {
    (try? await clock.pause(Int64((time / .milliseconds(1)).rounded(.up)))) != nil
  }

  /// Repeats `subscribe` until cancelled, with pauses that grow while it ends early.
  func keepSubscribed(_ subscribe: @Sendable () async -> Void) async {
    var pauses = Self.retryPauses
    repeat {
      let start = clock.monotonicMilliseconds()
      await subscribe()
      if clock.monotonicMilliseconds() - start > 2 * pauses.longestMilliseconds { pauses.reset() }
    } while await pause(.milliseconds(pauses.nextMilliseconds()))
  }

  func waitForStop(isIdle: @Sendable () async -> Bool) async {
    let end: MonotonicTime = now + Self.stopPatience
    while await !isIdle(), now < end, await pause(Self.gathering) {}
  }
}

private final class LoopExecutor: TaskExecutor {
  private let eventLoop: any EventLoop

  init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

  func enqueue(_ job: consuming ExecutorJob) {
    let job: UnownedJob = UnownedJob(job)
    eventLoop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}

extension Logger {
  func log(_ news: CallbackNews) {
    switch news {
    case .calls(let problem): warning("the sidecar calls the server, but \(problem.reason): \(problem.remedy)")
    case .disk(let problem): warning("the sidecar \(problem.reason): \(problem.remedy)")
    case .recovery: info("the calls to the server work now")
    }
  }
}

import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import Logging
import Primitives
import Synchronization
import Wire

/// What the callbacks of one process share.
final class CallbackSite: Sendable {
  private static let lookMilliseconds: Int64 = 1_000
  /// After a round, answers gather for this time, because each round is a write to the store.
  static let gatherMilliseconds: Int64 = 20
  private static let stopMilliseconds: Int64 = 2_000
  private static let retryPauses = Backoff(firstMilliseconds: 50, longestMilliseconds: 1_000)

  let api: LocalAPI
  let dataDirectory: String
  let isTemporary: Bool
  let clock = SidecarClock.system
  /// The sockets whose next connection belongs to an event of the CI engine. See `EngineCalls.isRefused`.
  let reservedSockets = Mutex<Set<String>>([])

  init(api: LocalAPI, dataDirectory: String, isTemporary: Bool) {
    self.api = api
    self.dataDirectory = dataDirectory
    self.isTemporary = isTemporary
  }

  /// Returns false if the task is cancelled.
  @discardableResult
  func pause(_ milliseconds: Int64) async -> Bool { (try? await clock.pause(milliseconds)) != nil }

  /// Runs until cancelled.
  func watchSocket(_ path: String, _ take: @Sendable (SocketLook) async -> Void) async {
    let socket = ServerSocket(path: path)
    repeat { await take(await BlockingThreads.run { socket.look() }) } while await pause(Self.lookMilliseconds)
  }

  /// Repeats `subscribe` until cancelled, with pauses that grow while it ends early.
  func keepSubscribed(_ subscribe: @Sendable () async -> Void) async {
    var pauses = Self.retryPauses
    repeat {
      let start = clock.monotonicMilliseconds()
      await subscribe()
      if clock.monotonicMilliseconds() - start > 2 * pauses.longestMilliseconds { pauses.reset() }
    } while await pause(pauses.nextMilliseconds())
  }

  /// Gives the calls that are under way a moment, so that they are acknowledged.
  func waitForStop(isIdle: @Sendable () async -> Bool) async {
    let end = clock.monotonicMilliseconds() + Self.stopMilliseconds
    while await !isIdle(), clock.monotonicMilliseconds() < end, await pause(Self.gatherMilliseconds) {}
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

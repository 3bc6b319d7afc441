import HostSupport
import InsightCore
import Wire

/// The API of a member whose sidecar has not started yet. It answers `doctor`, and tells all others to wait.
package struct WaitingAPI: Sendable {
  package static let reason = "this member's sidecar is starting, or waits for the cluster to have a leader"

  private let name: String
  private let eventsPath: String
  private let complete: @Sendable (inout Checkup) async -> Void

  /// `complete` adds what is known without the store.
  package init(name: String, eventsPath: String, complete: @escaping @Sendable (inout Checkup) async -> Void) {
    self.name = name
    self.eventsPath = FileAccess.absolute(eventsPath)
    self.complete = complete
  }

  package var router: HTTPRouter {
    var router = HTTPRouter()
    let refuse: HTTPRouter.Handler = { _, responder in responder.respond(.problem(503, "\(Self.reason); try again")) }
    for method in ["GET", "POST", "PUT", "DELETE"] { router.onPrefix(method, "/v1/", refuse) }
    for path in ["/health", "/metrics"] { router.on("GET", path, refuse) }
    router.on("GET", "/v1/doctor") { _, responder in responder.answer { .json(await checkup().json) } }
    return router
  }

  private func checkup() async -> Checkup {
    var checkup = Checkup(
      wallMilliseconds: 0, runningMilliseconds: 0, clockShiftMilliseconds: 0, events: eventsPath,
      store: Checkup.Store(answerMilliseconds: 0, problem: Self.reason))
    checkup.name = name
    await complete(&checkup)
    checkup.wallMilliseconds = wallMilliseconds()
    return checkup
  }
}

import PKI
import Wire

/// Refuses the requests to the sidecar's API that the role of a client's certificate does not allow. Every role may read.
/// The handlers check what depends on the store: to whom a subscriber or a candidate belongs, and whether an entry is pinned.
package enum RoleGate {
  /// The reports of use below `/v1/caches/CACHE/`, by method.
  private static let reports: [String: Set<Substring>] = [
    "POST": ["hit", "hits", "log", "entries"], "PUT": ["entries"],
  ]
  private static let prefixOfWorkersLocks = "jobs/"
  private static let engineRoots = [
    PipelinesAPI.root, ConfirmationsAPI.all + "/", ServicesAPI.all + "/", LocksAPI.all + "/",
  ]

  package static func guarding(_ router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      guard let role = request.role, !allows(role, request) else { return handler(request, responder) }
      responder.respond(refusal(of: request, to: role))
    }
  }

  private static func allows(_ role: CallerRole, _ request: HTTPRequest) -> Bool {
    let isAboutSubscriber = request.path == "/v1/ack" || request.path.hasPrefix(SubscribersAPI.root)
    if ["GET", "HEAD"].contains(request.method) || isAboutSubscriber { return true }
    switch role.kind {
    case .engine: return engineRoots.contains(where: request.path.hasPrefix)
    case .runner: return isReport(request) || isEviction(request)
    case .worker:
      let asksForConfirmation = request.method == "PUT" && request.path.hasPrefix(ConfirmationsAPI.all + "/")
      let isAboutItself = instance(in: request).map(role.isOwn(instance:)) ?? false
      let isAboutJobsLock = lock(in: request)?.utf8.starts(with: prefixOfWorkersLocks.utf8) ?? false
      let isAboutQuestion: Bool = asksForConfirmation || ConfirmationsAPI.isOfAsker(request)
      return isReport(request) || isAboutQuestion || isAboutItself || isAboutJobsLock
    }
  }

  private static func isReport(_ request: HTTPRequest) -> Bool {
    guard request.path.hasPrefix(EntriesAPI.root) else { return request.path == "/v1/folder" }
    return reports[request.method]?.contains(EntriesAPI.Target(request.path).resource) == true
  }

  private static func isEviction(_ request: HTTPRequest) -> Bool {
    guard request.method == "DELETE", request.path.hasPrefix(EntriesAPI.root) else { return false }
    return EntriesAPI.Target(request.path).resource == "entries"
  }

  /// The ID in a path `/v1/services/SERVICE/ID`.
  private static func instance(in request: HTTPRequest) -> String? {
    guard request.path.hasPrefix(ServicesAPI.all + "/") else { return nil }
    return request.pathSegments?.dropFirst(3).first
  }

  /// The name in a path `/v1/locks/NAME`.
  private static func lock(in request: HTTPRequest) -> String? {
    guard request.path.hasPrefix(LocksAPI.all + "/") else { return nil }
    return request.pathSegments?.dropFirst(2).first
  }

  private static func refusal(of request: HTTPRequest, to role: CallerRole) -> HTTPResponse {
    if role.kind == .worker, let name = lock(in: request) {
      let rule = "it may hold only locks whose names begin with \(prefixOfWorkersLocks)"
      let detail = "a certificate with the role worker may not lock or lead \(name): \(rule)"
      return .problem(403, "\(detail), such as \(prefixOfWorkersLocks)\(name)", field: "lock")
    }
    guard role.kind == .worker, let id = instance(in: request) else {
      let isForEngine = engineRoots.contains(where: request.path.hasPrefix)
      let refusal = role.refusal(to: "\(request.method) \(request.path)")
      return .problem(403, isForEngine ? "\(refusal), or with the role engine" : refusal)
    }
    let detail = "the worker \(role.name) may not register as \(id): use the ID \(role.name), or \(role.name)@ANYTHING"
    var response = HTTPResponse.problem(403, detail, field: "id")
    response.headers.append((CallerRole.workerHeader, role.name))
    return response
  }
}

import NIOCore

/// Finds the handler for a method and a path. Answers 404 and 405 (with Allow) itself. Immutable once the server runs.
package struct HTTPRouter: Sendable {
  package typealias Handler = @Sendable (HTTPRequest, any HTTPResponder) -> Void

  /// The result of looking up a method and a path.
  package enum Match {
    case handler(Handler)
    case notFound
    /// The path exists; `allow` lists its methods for the Allow header.
    case wrongMethod(allow: String)
  }

  private typealias Methods = [String: Handler]

  private var exact: [String: Methods] = [:]
  /// Longest first, so that the first match is the longest.
  private var prefixes: [(prefix: String, methods: Methods)] = []

  /// Ends the answer to an unknown path.
  package var adviceForUnknownPaths: String?

  package init() {}

  package mutating func on(_ method: String, _ path: String, _ handler: @escaping Handler) {
    precondition(exact[path]?[method] == nil, "\(method) \(path) is routed twice")
    exact[path, default: [:]][method] = handler
  }

  /// Matches every path that starts with `prefix`. The longest matching prefix wins; an exact route beats them all.
  package mutating func onPrefix(_ method: String, _ prefix: String, _ handler: @escaping Handler) {
    if let index = prefixes.firstIndex(where: { $0.prefix == prefix }) {
      precondition(prefixes[index].methods[method] == nil, "\(method) \(prefix)… is routed twice")
      prefixes[index].methods[method] = handler
      return
    }
    let count = prefix.utf8.count
    let index = prefixes.firstIndex { $0.prefix.utf8.count < count } ?? prefixes.endIndex
    prefixes.insert((prefix, [method: handler]), at: index)
  }

  /// All routes; `isPrefix` marks those that match every path with this beginning.
  package var routes: [(method: String, path: String, isPrefix: Bool)] {
    exact.flatMap { path, methods in methods.keys.map { ($0, path, false) } }
      + prefixes.flatMap { prefix, methods in methods.keys.map { ($0, prefix, true) } }
  }

  /// The same routes, with every request passed to `body`, which may call the handler.
  package func wrapped(
    _ body: @escaping @Sendable (HTTPRequest, any HTTPResponder, Handler) -> Void
  ) -> HTTPRouter {
    let wrap = { (handler: @escaping Handler) -> Handler in { body($0, $1, handler) } }
    var router = self
    router.exact = exact.mapValues { $0.mapValues(wrap) }
    router.prefixes = prefixes.map { ($0.prefix, $0.methods.mapValues(wrap)) }
    return router
  }

  /// Answers the request with its handler, or with 404 or 405. For use without a server (tests, sub-routers).
  package func dispatch(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    switch match(method: request.method, path: request.path) {
    case .handler(let handler): handler(request, responder)
    case let miss: responder.respond(response(to: miss, method: request.method, path: request.path))
    }
  }

  /// Finds the route. GET routes also answer HEAD; the connection then omits the body.
  package func match(method: String, path: String) -> Match {
    guard let methods = exact[path] ?? prefixes.first(where: { path.hasPrefix($0.prefix) })?.methods else {
      return .notFound
    }
    if let handler = methods[method] { return .handler(handler) }
    if method == "HEAD", let handler = methods["GET"] { return .handler(handler) }
    var allowed = Set(methods.keys)
    if allowed.contains("GET") { allowed.insert("HEAD") }
    return .wrongMethod(allow: allowed.sorted().joined(separator: ", "))
  }

  func response(to miss: Match, method: String, path: String) -> HTTPResponse {
    switch miss {
    case .wrongMethod(let allow):
      var response = HTTPResponse.problem(405, "\(method) is not possible here, only \(allow)")
      response.headers.append(("allow", allow))
      return response
    case .notFound, .handler:
      return .problem(404, "nothing is served at \(path)" + (adviceForUnknownPaths.map { ": \($0)" } ?? ""))
    }
  }
}

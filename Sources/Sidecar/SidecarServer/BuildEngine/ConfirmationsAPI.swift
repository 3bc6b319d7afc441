import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `/v1/confirmations/…`.
struct ConfirmationsAPI: Sendable {
  static let all = "/v1/confirmations"
  private static let decisions: [String: ConfirmationDecision] = ["approve": .approved, "reject": .rejected]
  private static let stay: String = "stay"
  private static let leave: String = "leave"

  let confirmations: Confirmations
  let waits: RecordWaits

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", Self.all) { request, responder in
      do throws(EngineProblem) { try list(request, responder) } catch { responder.respond(error.response) }
    }
    for method in ["GET", "PUT", "POST", "DELETE"] {
      router.onPrefix(method, Self.all + "/") { request, responder in
        do throws(EngineProblem) { try handle(request, responder) } catch { responder.respond(error.response) }
      }
    }
  }

  private func handle(_ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let target = try EngineTarget(request, actions: Array(Self.decisions.keys) + [Self.stay, Self.leave])
    let id = target.id
    switch (target.action, request.method) {
    case (let action?, "POST"):
      if let decision = Self.decisions[action] { return try resolve(id, decision, request, responder) }
      try follow(askerOf: id, leaves: action == Self.leave, request, responder)
    case (_?, _): EntriesAPI.refuseMethod(request, responder, allow: "POST")
    case (nil, "PUT"): try open(id, request, responder)
    case (nil, "DELETE"): remove(id, responder)
    case (nil, "GET"), (nil, "HEAD"):
      try responder.answerFromStore(waitingAsIn: request) { wait async throws(SidecarStoreError) in
        guard let wait else { return try await shown(id) }
        return Self.response(id, try await confirmations.outcome(of: id, waiting: wait, among: waits))
      }
    case (nil, _): EntriesAPI.refuseMethod(request, responder, allow: "DELETE, GET, HEAD, PUT")
    }
  }

  private func open(_ id: String, _ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let value = try? JSONValue(parsing: request.body.readableBytesView)
    guard case .text(let text)? = value?["timeout"], let timeout = DurationText.milliseconds(text),
      ConfirmationPlanner.timeoutRange.contains(timeout)
    else { throw EngineProblem(field: "timeout", detail: "timeout: send {\"timeout\":\"30m\"}, from 1s to 3650d") }
    let pipeline = try Self.pipeline(in: value?["pipeline"])
    let given: String? = if case .text(let text)? = value?["note"] { text } else { nil }
    let note = given.map { EngineNotice.cut($0, to: EngineNotice.maxNoteBytes) }
    let warnings = note == given ? [] : ["the note is cut to \(EngineNotice.maxNoteBytes) bytes"]
    // A short timeout would end the confirmation of another machine.
    let mayChange = request.role?.kind != .worker
    let asker: ConfirmationAsker? = try Self.asker(in: value, of: request)
    responder.answerFromStore { () async throws(SidecarStoreError) in
      let opened = try await confirmations.open(
        id, timeoutMilliseconds: timeout, pipeline: pipeline, note: note, mayChange: mayChange, asker: asker)
      switch opened {
      case .new: return try await shown(id, status: 201).warning(of: warnings)
      case .changed, .known: return try await shown(id)
      case .refused(.state(let state)):
        return Self.conflict(id, "is \(state.text) already: DELETE it first, or use another ID")
      case .refused(let refusal): return Self.problem(id, refusal)
      }
    }
  }

  /// Whether the request only says that an asker stays or leaves, which a worker may do.
  static func isOfAsker(_ request: HTTPRequest) -> Bool {
    request.path.hasPrefix(all + "/") && (try? EngineTarget(request, actions: [stay, leave]))?.action != nil
  }

  private func follow(
    askerOf id: String, leaves: Bool, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) throws(EngineProblem) {
    guard let asker = try Self.asker(in: try? JSONValue(parsing: request.body.readableBytesView), of: request) else {
      throw EngineProblem(field: "asker", detail: #"asker: send {"asker":"NAME"}, with the name that you gave to PUT"#)
    }
    responder.answerFromStore { () async throws(SidecarStoreError) in
      try await leaves ? confirmations.leave(asker, at: id) : confirmations.stay(asker, at: id)
      return try await shown(id)
    }
  }

  private static func asker(in body: JSONValue?, of request: HTTPRequest) throws(EngineProblem) -> ConfirmationAsker? {
    switch body?["asker"] {
    case nil, .null?: return nil
    case .text(let name)? where EngineNotice.isValidID(name) && name.utf8.count <= ConfirmationAsker.maxNameBytes:
      return ConfirmationAsker(name: name, worker: request.role.flatMap { $0.kind == .worker ? $0.name : nil })
    default:
      throw EngineProblem(field: "asker", detail: "asker: write a text of 1 to \(ConfirmationAsker.maxNameBytes) bytes")
    }
  }

  private static func pipeline(in value: JSONValue?) throws(EngineProblem) -> String? {
    switch value {
    case nil, .null?: return nil
    case .text(let id)? where EngineNotice.isValidID(id): return id
    default:
      throw EngineProblem(field: "pipeline", detail: "pipeline: write its ID as a text of \(EngineTarget.idRule)")
    }
  }

  private func resolve(
    _ id: String, _ decision: ConfirmationDecision, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) throws(EngineProblem) {
    let remark = try Remark(request.body)
    let caller = request.caller
    responder.answerFromStore { () async throws(SidecarStoreError) in
      switch try await confirmations.resolve(id, decision, by: remark.by, note: remark.note, caller: caller) {
      case .done, .refused(.state(.decided(decision))): return try await shown(id)
      case .refused(let refusal): return Self.problem(id, refusal)
      }
    }
  }

  private func remove(_ id: String, _ responder: any HTTPResponder) {
    responder.answerFromStore { () async throws(SidecarStoreError) in
      switch try await confirmations.remove(id) {
      case .done: return .noContent
      case .refused(let refusal): return Self.problem(id, refusal)
      }
    }
  }

  private static func problem(_ id: String, _ refusal: ConfirmationPlanner.Refusal) -> HTTPResponse {
    switch refusal {
    case .unknown:
      return .problem(404, "no confirmation is called \(id): open it by PUT {\"timeout\":\"30m\"}", field: "id")
    case .state(.open): return conflict(id, "is open: approve or reject it first")
    case .state(let state): return conflict(id, "is \(state.text) already")
    case .pipeline(let pipeline):
      let place = pipeline.map { "for the pipeline \($0)" } ?? "without a pipeline"
      return conflict(id, "is open \(place), which cannot be changed: use another ID", field: "pipeline")
    case .otherQuestion:
      return conflict(id, "is open with another note, which cannot be changed: use another ID", field: "note")
    case .wrongClock(let error):
      let difference = DurationText.text(milliseconds: max(1, error / 1_000) * 1_000)
      return conflict(
        id,
        "may be past its deadline: the clock of this machine differs by at least \(difference) from the one by which "
          + "it was opened. Set the clocks and try again, or reject it and open another one")
    }
  }

  private static func conflict(_ id: String, _ what: String, field: String = "id") -> HTTPResponse {
    .problem(409, "the confirmation \(id) \(what)", field: field)
  }

  private func shown(_ id: String, status: Int = 200) async throws(SidecarStoreError) -> HTTPResponse {
    Self.response(id, try await confirmations.view(id), status: status)
  }

  private static func response(_ id: String, _ view: Confirmations.View?, status: Int = 200) -> HTTPResponse {
    guard let view else { return problem(id, .unknown) }
    return .object(status: status) { view.encode(into: &$0) }
  }

  private func read(
    _ page: PageRequest, onlyOpen: Bool
  ) async throws(SidecarStoreError) -> (views: [Confirmations.View], next: String?) {
    if page.isRecentFirst { return (try await confirmations.recent(limit: page.limit, onlyOpen: onlyOpen), nil) }
    return try await confirmations.list(after: page.after, limit: page.limit, onlyOpen: onlyOpen)
  }

  private func list(_ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let page = try PageRequest(request)
    let state = request.parameter("state")
    let onlyOpen = state == ManualConfirmation.State.open.text
    var warnings = state == nil || onlyOpen ? [] : ["the parameter state is ignored, because it takes only open"]
    if let order = request.parameter("order"), order != "id", !page.isRecentFirst {
      warnings.append("the parameter order is ignored, because it takes only id, or recent without after")
    }
    responder.answerFromStore { [warnings] () async throws(SidecarStoreError) in
      let (views, next) = try await read(page, onlyOpen: onlyOpen)
      let response = HTTPResponse.object { writer in
        writer.array("confirmations") { writer in for view in views { writer.object { view.encode(into: &$0) } } }
        if let next { writer.member("next", next) }
      }
      return response.warning(of: warnings)
    }
  }
}

extension ManualConfirmation.State {
  var text: String {
    switch self {
    case .open: "open"
    case .decided(let decision): decision.text
    case .timedOut: "timed-out"
    }
  }
}

extension Confirmations.View {
  func encode(into writer: inout JSONWriter) {
    writer.member("id", id)
    writer.member("state", record.state.text)
    writer.member("timeout", DurationText.text(milliseconds: record.timeoutMilliseconds))
    writer.member("opened", TimestampText.text(milliseconds: record.openedAtMilliseconds))
    writer.member("opening", opening)
    if let pipeline { writer.member("pipeline", pipeline) }
    if record.state == .open {
      writer.member("remaining", secondsOfMilliseconds: remainingMilliseconds ?? 0)
    } else {
      writer.member("ended", TimestampText.text(milliseconds: record.endedAtMilliseconds))
    }
    if case .decided = record.state {
      writer.member("by", record.by)
      writer.member("note", record.note)
    } else if !record.note.isEmpty {
      writer.member("note", record.note)
    }
    guard let details else { return }
    writer.member("question", details.question)
    writer.member("comment", details.comment)
    if let caller = details.caller { writer.member("caller", caller) }
  }
}

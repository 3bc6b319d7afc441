import CacheSidecar
import HostSupport
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves the API for CI engines: `/v1/pipelines/{id}/cancel` and `/v1/confirmations/…`. An ID is one percent-encoded
/// segment of the path.
struct EngineAPI: Sendable {
  let confirmations: Confirmations
  let cancels: PipelineCancels
  let clock: SidecarClock

  static let pipelines = "/v1/pipelines/"
  static let all = "/v1/confirmations"

  func addRoutes(to router: inout HTTPRouter) {
    router.onPrefix("POST", Self.pipelines) { request, responder in cancel(request, responder) }
    router.on("GET", Self.all) { request, responder in list(request, responder) }
    for method in ["GET", "PUT", "POST", "DELETE"] {
      router.onPrefix(method, Self.all + "/") { request, responder in confirmation(request, responder) }
    }
  }

  private static func id(_ segments: [String], _ responder: any HTTPResponder) -> String? {
    guard EngineNotice.isValidID(segments[2]) else {
      responder.respond(
        .problem(
          400, "the ID has 1 to \(EngineNotice.maxIDBytes) bytes without control characters; write a / in it as %2F",
          field: "id"))
      return nil
    }
    return segments[2]
  }

  private static func notFound(_ request: HTTPRequest) -> HTTPResponse {
    .problem(404, "nothing is served at \(request.path)")
  }

  // MARK: Pipelines

  private func cancel(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let segments = request.pathSegments, segments.count == 4, segments[3] == "cancel" else {
      return responder.respond(Self.notFound(request))
    }
    guard let id = Self.id(segments, responder) else { return }
    let body: Remark
    do throws(RemarkProblem) { body = try Remark(request.body) } catch {
      return responder.respond(.problem(400, error.detail, field: error.field))
    }
    responder.answer { [cancels] in
      do throws(SidecarStoreError) {
        let sequence = try await cancels.cancel(id, by: body.by, note: body.note)
        var writer = JSONWriter(reserving: 96)
        writer.object { writer in
          writer.member("id", id)
          writer.member("seq", sequence)
        }
        writer.endLine()
        return .json(writer.bytes, status: 202)
      } catch {
        return .storeProblem(error)
      }
    }
  }

  // MARK: Confirmations

  private func confirmation(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let segments = request.pathSegments, (3...4).contains(segments.count) else {
      return responder.respond(Self.notFound(request))
    }
    guard let id = Self.id(segments, responder) else { return }
    if segments.count == 4 {
      let decision: ConfirmationDecision
      switch segments[3] {
      case "approve": decision = .approved
      case "reject": decision = .rejected
      default: return responder.respond(Self.notFound(request))
      }
      guard request.method == "POST" else { return EntriesAPI.refuseMethod(request, responder, allow: "POST") }
      return resolve(id, decision, request, responder)
    }
    switch request.method {
    case "PUT": open(id, request, responder)
    case "DELETE": remove(id, responder)
    case "GET", "HEAD": responder.answer { await shown(id) }
    default: EntriesAPI.refuseMethod(request, responder, allow: "DELETE, GET, HEAD, PUT")
    }
  }

  private func open(_ id: String, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let value = try? JSONValue(parsing: request.body.readableBytesView)
    guard case .text(let text)? = value?["timeout"], let timeout = DurationText.milliseconds(text),
      ConfirmationPlanner.timeoutRange.contains(timeout)
    else {
      return responder.respond(
        .problem(400, "timeout: send {\"timeout\":\"30m\"}, from 1s to 3650d", field: "timeout"))
    }
    responder.answer { [confirmations] in
      do throws(SidecarStoreError) {
        switch try await confirmations.open(id, timeoutMilliseconds: timeout) {
        case .new: return await shown(id, status: 201)
        case .known, .changed: return await shown(id)
        case .ended(let state):
          return .problem(
            409, "the confirmation \(id) is \(state.text) already: DELETE it first, or use another ID", field: "id")
        }
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private func resolve(
    _ id: String, _ decision: ConfirmationDecision, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) {
    let body: Remark
    do throws(RemarkProblem) { body = try Remark(request.body) } catch {
      return responder.respond(.problem(400, error.detail, field: error.field))
    }
    responder.answer { [confirmations] in
      do throws(SidecarStoreError) {
        switch try await confirmations.resolve(id, decision, by: body.by, note: body.note) {
        case .done, .ended(.decided(decision)): return await shown(id)
        case .ended(let state):
          return .problem(409, "the confirmation \(id) is \(state.text) already", field: "id")
        case .unknown: return Self.unknown(id)
        }
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private func remove(_ id: String, _ responder: any HTTPResponder) {
    responder.answer { [confirmations] in
      do throws(SidecarStoreError) {
        switch try await confirmations.remove(id) {
        case .done: return .noContent
        case .ended: return .problem(409, "the confirmation \(id) is open: approve or reject it first", field: "id")
        case .unknown: return Self.unknown(id)
        }
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private static func unknown(_ id: String) -> HTTPResponse {
    .problem(404, "no confirmation is called \(id): open it by PUT {\"timeout\":\"30m\"}", field: "id")
  }

  private func shown(_ id: String, status: Int = 200) async -> HTTPResponse {
    do throws(SidecarStoreError) {
      guard let view = try await confirmations.view(id) else { return Self.unknown(id) }
      var writer = JSONWriter(reserving: 256)
      writer.object { view.encode(into: &$0) }
      writer.endLine()
      return .json(writer.bytes, status: status)
    } catch {
      return .storeProblem(error)
    }
  }

  private func list(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    let limit = request.parameter("limit").map { Int($0) ?? 0 } ?? 100
    guard (1...Limits.maxListPage).contains(limit) else {
      return responder.respond(
        .problem(400, "limit: write a number from 1 to \(Limits.maxListPage)", field: "limit"))
    }
    let after = request.parameter("after")
    responder.answer { [confirmations] in
      do throws(SidecarStoreError) {
        let (views, isLast) = try await confirmations.list(after: after, limit: limit)
        var writer = JSONWriter(reserving: 192 * (views.count + 1))
        writer.object { writer in
          writer.array("confirmations") { writer in for view in views { writer.object { view.encode(into: &$0) } } }
          if !isLast, let last = views.last { writer.member("next", last.id) }
        }
        writer.endLine()
        return .json(writer.bytes)
      } catch {
        return .storeProblem(error)
      }
    }
  }
}

private struct RemarkProblem: Error {
  var field: String
  var detail: String
}

/// Parses `{"by":"ada","note":"…"}`. Both fields are optional, and an empty body counts as `{}`.
private struct Remark: Sendable {
  var by = ""
  var note = ""

  init(_ body: ByteBuffer) throws(RemarkProblem) {
    guard body.readableBytes > 0 else { return }
    let value: JSONValue
    do { value = try JSONValue(parsing: body.readableBytesView) } catch {
      throw RemarkProblem(field: "body", detail: "the body is not valid JSON: \(error.description)")
    }
    guard case .object(let members) = value else {
      throw RemarkProblem(field: "body", detail: "the body must be a JSON object with by and note")
    }
    for member in members {
      guard case .text(let text) = member.value else {
        throw RemarkProblem(field: member.name, detail: "\(member.name): write a text")
      }
      switch member.name {
      case "by" where text.utf8.count <= EngineNotice.maxByBytes: by = text
      case "note" where text.utf8.count <= EngineNotice.maxNoteBytes: note = text
      case "by", "note": throw RemarkProblem(field: member.name, detail: "\(member.name): too long")
      default: throw RemarkProblem(field: member.name, detail: "\(member.name): unknown field; known are by and note")
      }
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
    if record.state == .open {
      writer.member("remaining", secondsOfMilliseconds: remainingMilliseconds ?? 0)
    } else {
      writer.member("ended", TimestampText.text(milliseconds: record.endedAtMilliseconds))
    }
    if case .decided = record.state {
      writer.member("by", record.by)
      writer.member("note", record.note)
    }
  }
}

import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `/v1/pipelines/…`.
struct PipelinesAPI: Sendable {
  private static let all = "/v1/pipelines"
  static let root = all + "/"
  private static let idempotencyHeader = "Idempotency-Key"

  let pipelines: Pipelines
  let otherMembers: OtherMembers

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", Self.all) { request, responder in
      do throws(EngineProblem) { try list(request, responder) } catch { responder.respond(error.response) }
    }
    for method in ["GET", "POST", "DELETE"] {
      router.onPrefix(method, Self.root) { request, responder in
        do throws(EngineProblem) { try handle(request, responder) } catch { responder.respond(error.response) }
      }
    }
  }

  private func handle(_ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let target = try EngineTarget(request, actions: ["cancel", "waiting"])
    switch (target.action, request.method) {
    case ("waiting"?, "GET"), ("waiting"?, "HEAD"): showWaiting(target.id, responder)
    case ("waiting"?, _): EntriesAPI.refuseMethod(request, responder, allow: "GET, HEAD")
    case (_?, "POST"): try cancel(target.id, request, responder)
    case (_?, _): EntriesAPI.refuseMethod(request, responder, allow: "POST")
    case (nil, "GET"), (nil, "HEAD"): try show(target.id, request, responder)
    case (nil, "DELETE"): clear(target.id, responder)
    case (nil, _): throw .notFound(request)
    }
  }

  private func cancel(_ id: String, _ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let remark = try Remark(request.body)
    let key = request.header(Self.idempotencyHeader).flatMap { $0.isEmpty ? nil : $0 }
    guard key?.utf8.count ?? 0 <= PipelineCancel.maxIdempotencyKeyBytes else {
      let detail = "\(Self.idempotencyHeader): write at most \(PipelineCancel.maxIdempotencyKeyBytes) bytes"
      throw EngineProblem(field: Self.idempotencyHeader, detail: detail)
    }
    responder.answerFromStore { () async throws(SidecarStoreError) in
      let sequence = try await pipelines.cancel(id, by: remark.by, note: remark.note, idempotencyKey: key)
      return .object(status: 202) { writer in
        writer.member("id", id)
        writer.member("seq", sequence)
      }
    }
  }

  private func clear(_ id: String, _ responder: any HTTPResponder) {
    responder.answerFromStore { () async throws(SidecarStoreError) in
      try await pipelines.clear(id)
      return .noContent
    }
  }

  private func show(_ id: String, _ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    try responder.answerFromStore(waitingAsIn: request) { wait async throws(SidecarStoreError) in
      let cancel = try await pipelines.cancel(of: id, waiting: wait)
      return .object { Self.encode(id, cancel, into: &$0) }
    }
  }

  private func showWaiting(_ id: String, _ responder: any HTTPResponder) {
    responder.answerFromStore { () async throws(SidecarStoreError) in
      let isCancelled = try await pipelines.cancel(of: id) != nil
      let confirmationCount = try await pipelines.openConfirmationCount(of: id)
      let sidecarCount = try await pipelines.sidecarCount()
      let callCounts = await otherMembers.waitingCallCounts(of: id) + [pipelines.waitingCallCount(of: id)]
      let jobCount: Int = callCounts.reduce(0, +)
      let engines: [String] = await pipelines.engines()
      return .object { writer in
        writer.member("id", id)
        writer.member("cancelled", isCancelled)
        writer.member("jobs", jobCount)
        writer.member("confirmations", confirmationCount)
        writer.member("complete", callCounts.count >= sidecarCount)
        writer.member("engines", texts: engines)
      }
    }
  }

  private func list(_ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    let page = try PageRequest(request)
    let order = request.parameter("order") ?? "id"
    guard order == "id" || page.isRecentFirst else {
      throw EngineProblem(field: "order", detail: "order: write id, or recent without after")
    }
    responder.answerFromStore { () async throws(SidecarStoreError) in
      guard order == "id" else { return Self.response(try await pipelines.recent(limit: page.limit), next: nil) }
      let (cancelled, next) = try await pipelines.list(after: page.after, limit: page.limit)
      return Self.response(cancelled, next: next)
    }
  }

  private static func response(_ cancelled: [Pipelines.Cancelled], next: String?) -> HTTPResponse {
    .object { writer in
      writer.array("pipelines") { writer in
        for (id, cancel) in cancelled { writer.object { encode(id, cancel, into: &$0) } }
      }
      if let next { writer.member("next", next) }
    }
  }

  private static func encode(_ id: String, _ cancel: PipelineCancel?, into writer: inout JSONWriter) {
    writer.member("id", id)
    writer.member("cancelled", cancel != nil)
    guard let cancel else { return }
    writer.member("time", timestamp: cancel.timeMilliseconds)
    writer.member("by", cancel.by)
    writer.member("note", cancel.note)
  }
}

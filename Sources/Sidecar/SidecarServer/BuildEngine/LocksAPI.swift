import CacheSidecar
import Keyspace
import NIOCore
import PKI
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `/v1/locks/…`. An election is a lock whose holder has a value.
struct LocksAPI: Sendable {
  static let all = "/v1/locks"
  private static let ttlMillisecondsRange: ClosedRange<Int64> = 1_000...365 * 86_400_000
  private static let maxBodyBytes = 65_536

  let locks: Locks

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", Self.all) { _, responder in responder.answerFromStore(list) }
    for method in ["GET", "POST", "PUT", "DELETE"] {
      router.onPrefix(method, Self.all + "/") { request, responder in
        do throws(EngineProblem) { try handle(request, responder) } catch { responder.respond(error.response) }
      }
    }
  }

  private func handle(_ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    guard let segments = request.pathSegments, (3...4).contains(segments.count) else { throw .notFound(request) }
    let name = segments[2]
    guard EngineNotice.isValidID(name) else {
      throw EngineProblem(field: "lock", detail: "the name of a lock has \(EngineTarget.idRule)")
    }
    if let prefix = locks.reservedPrefix(touchedBy: name) {
      throw EngineProblem(field: "lock", detail: "the keys below \(prefix) have another meaning: choose another name")
    }
    let worker = request.role.flatMap { $0.kind == .worker ? $0.name : nil }
    switch (segments.dropFirst(3).first, request.method) {
    case (nil, "GET"), (nil, "HEAD"): try show(name, request, responder)
    case (nil, "POST"): try enqueue(name, request.body, worker: worker, responder)
    case (nil, _): EntriesAPI.refuseMethod(request, responder, allow: "GET, HEAD, POST")
    case (let id?, "PUT"): renew(name, try Self.lease(id), worker: worker, responder)
    case (let id?, "DELETE"): leave(name, try Self.lease(id), worker: worker, responder)
    case (_?, _):
      let detail = "\(request.method) is not possible for a candidate; write a / in the name of a lock as %2F"
      var response = HTTPResponse.problem(405, detail)
      response.headers.append(("allow", "DELETE, PUT"))
      responder.respond(response)
    }
  }

  private static func lease(_ id: String) throws(EngineProblem) -> LeaseID {
    guard let number = UInt64(id, radix: 16), number != 0 else {
      throw EngineProblem(field: "candidate", detail: "write the ID that the POST has answered; write a / as %2F")
    }
    return LeaseID(bitPattern: number)
  }

  private func enqueue(
    _ name: String, _ body: ByteBuffer, worker: String?, _ responder: any HTTPResponder
  ) throws(EngineProblem) {
    guard let fields = try? JSONValue(parsing: body.readableBytesView, maxBytes: Self.maxBodyBytes).withoutNulls,
      case .text(let text)? = fields["ttl"], let ttl = DurationText.milliseconds(text),
      Self.ttlMillisecondsRange.contains(ttl), case .text(let value) = fields["value"] ?? .text("")
    else {
      let detail = #"send {"ttl":"10s"}, from 1s to 365d, with a text of less than 64 KiB as "value" if you like"#
      throw EngineProblem(field: "body", detail: detail)
    }
    responder.answerFromStore { () async throws(SidecarStoreError) in
      let (lease, token) = try await locks.enqueue(name, value: value, ttlMilliseconds: ttl, owner: worker)
      return .object(status: 201) { writer in
        writer.member("candidate", Locks.id(of: lease))
        writer.member("token", token)
      }
    }
  }

  /// A worker may renew and release only its own candidates.
  private func refusal(
    _ name: String, _ lease: LeaseID, to worker: String?
  ) async throws(SidecarStoreError) -> HTTPResponse? {
    guard let worker, try await locks.isForeign(name, lease, to: worker) else { return nil }
    let detail = "the candidate \(Locks.id(of: lease)) of the lock \(name) does not belong to the worker \(worker)"
    return .problem(403, "\(detail): only its own machine or a CI engine may renew or release it", field: "candidate")
  }

  private func renew(_ name: String, _ lease: LeaseID, worker: String?, _ responder: any HTTPResponder) {
    responder.answerFromStore { () async throws(SidecarStoreError) in
      if let refused = try await refusal(name, lease, to: worker) { return refused }
      if try await locks.renew(name, lease) { return .noContent }
      return .problem(
        410, "the lock \(name) has no candidate \(Locks.id(of: lease)): stop its work", field: "candidate")
    }
  }

  private func leave(_ name: String, _ lease: LeaseID, worker: String?, _ responder: any HTTPResponder) {
    responder.answerFromStore { () async throws(SidecarStoreError) in
      if let refused = try await refusal(name, lease, to: worker) { return refused }
      try await locks.leave(name, lease)
      return .noContent
    }
  }

  private func show(_ name: String, _ request: HTTPRequest, _ responder: any HTTPResponder) throws(EngineProblem) {
    guard let known = Int64(request.parameter("revision") ?? "0") else {
      throw EngineProblem(field: "revision", detail: "revision: write the number from the last answer")
    }
    try responder.answerFromStore(waitingAsIn: request) { wait async throws(SidecarStoreError) in
      let holder = try await locks.holder(of: name, known: known, waiting: wait)
      return .object { Self.encode(name, holder, into: &$0) }
    }
  }

  private func list() async throws(SidecarStoreError) -> HTTPResponse {
    let listing = try await locks.list()
    return .object { writer in
      writer.array("locks") { writer in
        for lock in listing.locks {
          writer.object { writer in
            Self.encode(lock.name, lock.holder, into: &writer)
            writer.member("waiting", lock.waitingCount)
          }
        }
      }
      writer.member("complete", listing.isComplete)
    }
  }

  private static func encode(_ name: String, _ holder: Locks.Holder?, into writer: inout JSONWriter) {
    writer.member("name", name)
    writer.member("token", holder?.token ?? 0)
    writer.member("revision", holder?.revision ?? 0)
    guard let candidate = holder?.candidate else { return }
    writer.member("key", candidate.key)
    writer.member("value", candidate.value)
  }
}

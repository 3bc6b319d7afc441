import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// What is wrong with a request about a pipeline, a confirmation or a lock.
struct EngineProblem: Error {
  var status = 400
  var field: String?
  var detail: String

  static func notFound(_ request: HTTPRequest) -> EngineProblem {
    EngineProblem(status: 404, detail: "nothing is served at \(request.path); write a / in an ID as %2F")
  }

  var response: HTTPResponse { .problem(status, detail, field: field) }
}

/// Parses a path `/v1/KIND/ID` or `/v1/KIND/ID/ACTION`. An ID is one percent-encoded segment.
struct EngineTarget {
  static let idRule = "1 to \(EngineNotice.maxIDBytes) bytes without control characters"

  let id: String
  let action: String?

  init(_ request: HTTPRequest, actions: [String]) throws(EngineProblem) {
    guard let segments = request.pathSegments, (3...4).contains(segments.count) else { throw .notFound(request) }
    id = segments[2]
    action = segments.dropFirst(3).first
    guard action.map(actions.contains) ?? true else { throw .notFound(request) }
    guard EngineNotice.isValidID(id) else {
      throw EngineProblem(field: "id", detail: "the ID has \(Self.idRule); write a / in it as %2F")
    }
  }
}

/// Parses `?after=ID&limit=100` or `?order=recent&limit=100`.
struct PageRequest: Sendable {
  private static let usualLimit = 100

  let after: String?
  let limit: Int
  let isRecentFirst: Bool

  init(_ request: HTTPRequest) throws(EngineProblem) {
    after = request.parameter("after")
    limit = request.parameter("limit").map { Int($0) ?? 0 } ?? Self.usualLimit
    isRecentFirst = after == nil && request.parameter("order") == "recent"
    guard (1...Limits.maxListPage).contains(limit) else {
      throw EngineProblem(field: "limit", detail: "limit: write a number from 1 to \(Limits.maxListPage)")
    }
  }
}

/// Parses `{"by":"ada","note":"…"}`. Both fields are optional, and an empty body counts as `{}`.
struct Remark: Sendable {
  var by = ""
  var note = ""

  init(_ body: ByteBuffer) throws(EngineProblem) {
    guard body.readableBytes > 0 else { return }
    let value: JSONValue
    do { value = try JSONValue(parsing: body.readableBytesView) } catch {
      throw EngineProblem(field: "body", detail: "the body is not valid JSON: \(error.description)")
    }
    guard value != .null else { return }
    guard case .object(let members) = value.withoutNulls else {
      throw EngineProblem(field: "body", detail: "the body must be a JSON object with by and note")
    }
    for member in members {
      guard case .text(let text) = member.value else {
        throw EngineProblem(field: member.name, detail: "\(member.name): write a text")
      }
      switch member.name {
      case "by" where text.utf8.count <= EngineNotice.maxByBytes: by = text
      case "note" where text.utf8.count <= EngineNotice.maxNoteBytes: note = text
      case "by", "note": throw EngineProblem(field: member.name, detail: "\(member.name): too long")
      default: throw EngineProblem(field: member.name, detail: "\(member.name): unknown field; known are by and note")
      }
    }
  }
}

extension HTTPResponder {
  /// Like `answer`. A failure of the store becomes its problem.
  func answerFromStore(_ body: @escaping @Sendable () async throws(SidecarStoreError) -> HTTPResponse) {
    answer {
      do throws(SidecarStoreError) { return try await body() } catch { return .storeProblem(error) }
    }
  }

  /// The same for a request that may have `?wait=`. `body` gets nil if it must not wait.
  func answerFromStore(
    waitingAsIn request: HTTPRequest,
    _ body: @escaping @Sendable (RecordWait?) async throws(SidecarStoreError) -> HTTPResponse
  ) throws(EngineProblem) {
    let text = request.parameters("wait").first.map { $0 ?? "" } ?? "0s"
    guard let milliseconds = DurationText.milliseconds(text), milliseconds <= PipelineCancel.keptMilliseconds else {
      throw EngineProblem(field: "wait", detail: "wait: \"\(text.prefix(40))\" is not a duration up to 7d, such as 30s")
    }
    let wait = milliseconds > 0 ? RecordWait() : nil
    let timer = wait.map { wait in eventLoop.scheduleTask(in: .milliseconds(milliseconds)) { wait.end() } }
    if let wait { onAbandon = { wait.end() } }
    answerFromStore { () async throws(SidecarStoreError) in
      defer { timer?.cancel() }
      var response = try await body(wait)
      response.headers.append(("cache-control", "no-store"))
      return response
    }
  }
}

extension HTTPResponse {
  /// One JSON object on a line.
  static func object(status: Int = 200, _ members: (inout JSONWriter) -> Void) -> HTTPResponse {
    var writer = JSONWriter(reserving: 256)
    writer.object(members)
    writer.endLine()
    return .json(writer.bytes, status: status)
  }
}

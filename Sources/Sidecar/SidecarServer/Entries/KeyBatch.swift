import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// The body of `POST …/hits` or `POST …/entries`: one request per line. The elements of a JSON array count as lines.
struct KeyBatch: Sendable {
  typealias Requests = [(key: Bytes, request: EntryRequest)]

  enum Kind {
    /// A line is a key as it is (UTF-8, not percent-encoded), or a JSON object if it begins with `{`. Under a JSON content type,
    /// it may also be a JSON string.
    case hits
    case registrations
  }

  struct Problem: Error {
    var status = 400
    var line: Int
    var detail: String
    /// The other lines cannot be trusted either.
    var voidsBatch = false

    var text: String { "line \(line): \(detail)" }
    var response: HTTPResponse { .problem(status, text, field: "body") }
  }

  private static let maxNamedLines = 100

  var requests: Requests = []
  /// The text of each request, if the cache is divided.
  private(set) var lines: [ArraySlice<UInt8>] = []
  private(set) var refused: [Problem] = []
  var dottedKeys: [DottedKey] = []
  private(set) var hasDottedRefs = false
  let share: KeyShare?
  private let kind: Kind
  private let cache: SidecarCache
  private let role: CallerRole?

  /// Skips blank lines, and notes invalid ones. Throws if the body is not a batch.
  init(_ kind: Kind, in received: HTTPRequest, for cache: SidecarCache) throws(Problem) {
    self.kind = kind
    self.cache = cache
    share = cache.share
    role = received.role
    let body = Array(received.body.readableBytesView)
    var start = UTF8Text.withoutMark(body[...]).startIndex
    // That includes application/x-ndjson and application/jsonl.
    let isCalledJSON = received.header("content-type")?.lowercased().prefix { $0 != ";" }.contains("json") == true
    if let elements = try Self.elements(of: body[start...], isCalledJSON: isCalledJSON) {
      for (place, line) in elements.enumerated() { try add(line[...], place + 1) }
      return
    }
    var number = 0
    while start < body.count {
      var end = start
      while end < body.count, body[end] != UInt8(ascii: "\n"), body[end] != UInt8(ascii: "\r") { end += 1 }
      number += 1
      var line = body[start..<end]
      start = end + (body[end...].starts(with: "\r\n".utf8) ? 2 : 1)
      if line.allSatisfy({ $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }) { continue }
      guard requests.count + refused.count < Limits.maxBatchHitLines else {
        throw Problem(
          status: 413, line: number, detail: "at most \(Limits.maxBatchHitLines) lines are allowed in one request")
      }
      if isCalledJSON, let object = Self.object(ofString: line) { line = object[...] }
      try add(line, number)
    }
  }

  /// Turns the answer for the valid lines into a problem if there were others. A failure stays as it is, so that the
  /// caller repeats the request.
  func namingRefusedLines(in response: HTTPResponse) -> HTTPResponse {
    guard let first = refused.first, response.status < 400 else { return response }
    let counts = "\(Figures.count(refused.count, "line")) refused, \(Figures.count(requests.count, "line")) taken"
    var problem = HTTPResponse.problem(first.status, "\(first.text) (\(counts))", field: "body")
    let named = refused.prefix(Self.maxNamedLines).map {
      JSONValue.object([JSONMember("line", .integer(Int64($0.line))), JSONMember("detail", .text($0.detail))])
    }
    var members: [JSONMember] = []
    for body in [problem.body, response.body] {
      if case .object(let own)? = try? JSONValue(parsing: body.readableBytesView, maxBytes: .max) { members += own }
    }
    members.append(JSONMember("refused", .array(named)))
    problem.body = ByteBuffer(string: JSONValue.object(members).jsonText + "\n")
    return problem
  }

  private mutating func add(_ line: ArraySlice<UInt8>, _ number: Int) throws(Problem) {
    do throws(Problem) {
      if kind == .hits, line.first != UInt8(ascii: "{") {
        try addKey(line, number)
      } else {
        try addObject(line, number)
      }
      if share != nil { lines.append(line) }
    } catch {
      if error.voidsBatch { throw error }
      refused.append(error)
    }
  }

  private mutating func addKey(_ line: ArraySlice<UInt8>, _ number: Int) throws(Problem) {
    guard !line.contains(0) else {
      throw Problem(line: number, detail: "\(UTF8Text.refusal), or send such a key as JSON")
    }
    do throws(KeyEncoding.Problem) {
      let literal = Bytes(Array(line))
      let key = try KeyEncoding.key(listed: literal)
      guard KeyEncoding.isUTF8(key) else { throw .notUTF8 }
      if key.count < line.count {
        dottedKeys.append(DottedKey(place: requests.count, literal: literal, short: key))
      }
      requests.append((key, .hit))
    } catch {
      throw Self.problem(error, line: number)
    }
  }

  /// Parses `{"key":…}` or `{"key64":…}`, with the fields of a registration.
  private mutating func addObject(_ line: ArraySlice<UInt8>, _ number: Int) throws(Problem) {
    let value: JSONValue
    do { value = try JSONValue(parsing: line, maxBytes: Limits.maxHTTPBodyBytes).withoutNulls } catch {
      // The rest of an object that spans several lines must not be taken for keys.
      let mayContinue = !line.contains(UInt8(ascii: "}"))
      throw Problem(line: number, detail: "not valid JSON: \(error.description)", voidsBatch: mayContinue)
    }
    let key = try Self.key(in: value, line: number)
    let attributes: EntryRegistration
    do throws(RegistrationProblem) {
      attributes = try EntryRegistration(fields: value, ignoring: ["key", "key64"])
      try attributes.check(for: cache, by: role)
    } catch {
      throw Problem(status: error.status, line: number, detail: error.detail, voidsBatch: error.status == 403)
    }
    if let short = KeyEncoding.withoutDot(key), value["key"] != nil {
      dottedKeys.append(DottedKey(place: requests.count, literal: key, short: short))
    }
    if attributes.hasDottedRefs { hasDottedRefs = true }
    // A hit's attributes are accepted only if the policy lets it register an entry.
    let isPlainHit = kind == .hits && (attributes == EntryRegistration() || cache.policy.registration == .explicit)
    requests.append((key, isPlainHit ? .hit : .register(attributes)))
  }

  private static func key(in value: JSONValue, line number: Int) throws(Problem) -> Bytes {
    do throws(KeyEncoding.Problem) {
      switch (value["key"], value["key64"]) {
      case (.text(let text)?, nil): return try KeyEncoding.checked(Bytes(text))
      case (nil, .text(let text)?): return try KeyEncoding.key(fromBase64: text)
      default: break
      }
    } catch {
      throw problem(error, line: number)
    }
    throw Problem(line: number, detail: #"the key is missing: send {"key":"KEY"}, or an array of keys as strings"#)
  }

  private static func problem(_ error: KeyEncoding.Problem, line: Int) -> Problem {
    Problem(
      status: error == .tooLong ? 414 : 400, line: line,
      detail: error == .empty ? "the key is empty" : error.description)
  }
}

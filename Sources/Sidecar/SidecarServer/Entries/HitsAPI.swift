import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// The two calls that report hits. A coalesced hit is answered in the event-loop turn in which it came.
struct HitsAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks

  // MARK: One

  func hit(_ cache: SidecarCache, _ key: Bytes, _ responder: any HTTPResponder) {
    let isCoalesced = sidecar.hit(cache, key) {
      let bound = NIOLoopBound(responder, eventLoop: responder.eventLoop)
      let eventLoop = responder.eventLoop
      return { [sidecar] result in
        sidecar.count([result], cache: cache, hook: .http)
        let response = Self.response(to: result, key, cache)
        eventLoop.execute { bound.value.respond(response) }
      }
    }
    if isCoalesced { responder.respond(.noContent) }
  }

  static func response(to result: EntryResult, _ key: Bytes, _ cache: SidecarCache) -> HTTPResponse {
    switch result {
    case .success(.coalesced), .success(.renewed), .success(.revived), .success(.updated),
      .success(.known):
      return .noContent
    case .success(.registered): return .json("{\"outcome\":\"registered\"}\n".utf8, status: 201)
    case .success(.unknown):
      return .problem(
        404,
        "the cache \(cache.name) has no entry \(key); register it by PUT \(EntriesAPI.root)\(cache.name)/entries/…, "
          + "or set register: on-hit in its policy", field: "key")
    case .success(.evicting), .success(.evictionStarted):
      return .problem(410, "the entry \(key) is being evicted, and a subscriber has deleted it already", field: "key")
    case .failure(let error): return .storeProblem(error)
    }
  }

  // MARK: Many

  struct BatchProblem: Error {
    var status = 400
    var line: Int
    var detail: String
  }

  /// Takes one hit per line: a key as it is (UTF-8, not percent-encoded), or a JSON object if the line begins with `{`.
  func hits(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let requests: [(key: Bytes, request: EntryRequest)]
    var lines: [ArraySlice<UInt8>] = []
    let share = cache.share
    let role = request.role
    do throws(BatchProblem) {
      requests = try Self.requests(in: request) { line, number throws(BatchProblem) in
        if share != nil { lines.append(line) }
        return try Self.request(in: line, number, cache, by: role)
      }
    } catch {
      responder.respond(.problem(error.status, "line \(error.line): \(error.detail)", field: "body"))
      return
    }
    if let share {
      return SharesAPI(sidecar: sidecar, links: links).batch(
        requests, lines, of: cache, share, request, responder, Self.answer)
    }
    let bound = NIOLoopBound(responder, eventLoop: responder.eventLoop)
    let eventLoop = responder.eventLoop
    sidecar.batcher.perform(requests, in: cache, by: .batch) { [sidecar] results in
      sidecar.count(results, cache: cache, hook: .batch)
      // The count cannot tell a hit that registers its key from an import.
      if requests.contains(where: { $0.request == .hit }) { sidecar.hearing.noteUse(cache.name) }
      let response = Self.response(to: requests, results)
      if eventLoop.inEventLoop {
        bound.value.respond(response)
      } else {
        eventLoop.execute { bound.value.respond(response) }
      }
    }
  }

  private static let answer = DividedBatch.Answer(
    numbers: ["hits", "renewed", "coalesced", "registered"], lists: ["unknown", "evicting", "warnings"]
  ) { response(to: $0, $1) }

  /// Parses one request per line and skips blank lines. The elements of a JSON array count as lines.
  static func requests(
    in received: HTTPRequest,
    _ request: (_ line: ArraySlice<UInt8>, _ number: Int) throws(BatchProblem) -> (key: Bytes, request: EntryRequest)
  ) throws(BatchProblem) -> [(key: Bytes, request: EntryRequest)] {
    let body = Array(received.body.readableBytesView)
    var requests: [(key: Bytes, request: EntryRequest)] = []
    var number = 0
    var start: Int
    do { start = try ByteOrderMark.count(in: body) } catch { throw BatchProblem(line: 1, detail: error.description) }
    if let lines = try elements(of: body[start...], contentType: received.header("content-type")) {
      for (place, line) in lines.enumerated() { requests.append(try request(line[...], place + 1)) }
      return requests
    }
    // A list without any LF may have the line ends of old Macs.
    let lineEnd = UInt8(ascii: body.dropLast().contains(UInt8(ascii: "\n")) ? "\n" : "\r")
    while start < body.count {
      var end = start
      while end < body.count, body[end] != UInt8(ascii: "\n"), body[end] != lineEnd { end += 1 }
      number += 1
      var line = body[start..<end]
      start = end + 1
      if line.last == UInt8(ascii: "\r") { line = line.dropLast() }
      if line.allSatisfy({ $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }) { continue }
      guard requests.count < Limits.maxBatchHitLines else {
        throw BatchProblem(
          status: 413, line: number, detail: "at most \(Limits.maxBatchHitLines) lines are allowed in one request")
      }
      requests.append(try request(line, number))
    }
    return requests
  }

  /// The elements of a JSON array, each as an object on one line; nil if the body is a list of lines. A key may begin
  /// with `[`, but what looks like JSON is never taken for a key.
  private static func elements(of body: ArraySlice<UInt8>, contentType: String?) throws(BatchProblem) -> [[UInt8]]? {
    let start = String(decoding: body.lazy.filter { !" \t\r\n".utf8.contains($0) }.prefix(2), as: UTF8.self)
    let isCalledJSON = contentType?.lowercased().hasPrefix("application/json") == true
    if isCalledJSON, start.hasPrefix("\"") {
      throw BatchProblem(line: 1, detail: "a JSON string is not a list of keys: send an array, or one key per line")
    }
    guard start.hasPrefix("[") else { return nil }
    let value: JSONValue
    do { value = try JSONValue(parsing: body, maxBytes: Limits.maxHTTPBodyBytes) } catch {
      guard isCalledJSON || ["[\"", "[{", "['"].contains(start) else { return nil }
      throw BatchProblem(line: 1, detail: "not a valid JSON array: \(error.description)")
    }
    guard case .array(let elements) = value else { return nil }
    guard elements.count <= Limits.maxBatchHitLines else {
      throw BatchProblem(
        status: 413, line: 1, detail: "at most \(Limits.maxBatchHitLines) keys are allowed in one request")
    }
    var lines: [[UInt8]] = []
    for (place, element) in elements.enumerated() {
      switch element {
      case .text: lines.append(Array(#"{"key":\#(element.jsonText)}"#.utf8))
      case .object: lines.append(Array(element.jsonText.utf8))
      default:
        throw BatchProblem(line: place + 1, detail: "this element of the array is neither a string nor an object")
      }
    }
    return lines
  }

  static func request(
    in line: ArraySlice<UInt8>, _ number: Int, _ cache: SidecarCache, by role: CallerRole?
  ) throws(BatchProblem) -> (key: Bytes, request: EntryRequest) {
    do throws(KeyEncoding.Problem) {
      guard line.first == UInt8(ascii: "{") else {
        let key = try KeyEncoding.key(listed: Bytes(Array(line)))
        guard KeyEncoding.isUTF8(key) else { throw .notUTF8 }
        return (key, .hit)
      }
    } catch {
      throw BatchProblem(status: error == .tooLong ? 414 : 400, line: number, detail: error.description)
    }
    let (key, attributes) = try registration(in: line, number, cache, by: role)
    // Attributes are accepted only if the policy lets a hit register an entry.
    let isPlain = attributes == EntryRegistration() || cache.policy.registration == .explicit
    return (key, isPlain ? .hit : .register(attributes))
  }

  /// Parses `{"key":…}` or `{"key64":…}`, with the fields of a registration.
  static func registration(
    in line: ArraySlice<UInt8>, _ number: Int, _ cache: SidecarCache, by role: CallerRole?
  ) throws(BatchProblem) -> (key: Bytes, attributes: EntryRegistration) {
    let value: JSONValue
    do { value = try JSONValue(parsing: line, maxBytes: Limits.maxHTTPBodyBytes).withoutNulls } catch {
      throw BatchProblem(line: number, detail: "not valid JSON: \(error.description)")
    }
    guard value["key"] != nil || value["key64"] != nil else {
      throw BatchProblem(line: number, detail: #"the key is missing: send {"key":"KEY"}, or an array of keys"#)
    }
    let key: Bytes
    do throws(KeyEncoding.Problem) {
      switch (value["key"], value["key64"]) {
      case (.text(let text)?, nil): key = try KeyEncoding.key(listed: Bytes(text))
      case (nil, .text(let text)?): key = try KeyEncoding.key(fromBase64: text)
      default: throw .empty
      }
    } catch {
      throw BatchProblem(status: error == .tooLong ? 414 : 400, line: number, detail: error.description)
    }
    do throws(RegistrationProblem) {
      let attributes = try EntryRegistration(fields: value, ignoring: ["key", "key64"])
      try attributes.check(for: cache, by: role)
      return (key, attributes)
    } catch {
      throw BatchProblem(status: error.status, line: number, detail: error.detail)
    }
  }

  static func response(
    to requests: [(key: Bytes, request: EntryRequest)], _ results: [EntryResult]
  ) -> HTTPResponse {
    var renewed = 0
    var coalesced = 0
    var registered = 0
    var unknown: [String] = []
    var evicting: [String] = []
    for (request, result) in zip(requests, results) {
      switch result {
      case .success(.coalesced), .success(.known): coalesced += 1
      case .success(.renewed), .success(.updated), .success(.revived): renewed += 1
      case .success(.registered): registered += 1
      case .success(.unknown): unknown.append(text(of: request.key))
      case .success(.evicting), .success(.evictionStarted): evicting.append(text(of: request.key))
      case .failure(let error): return .storeProblem(error)
      }
    }
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.member("hits", requests.count)
      writer.member("renewed", renewed)
      writer.member("coalesced", coalesced)
      writer.member("registered", registered)
      writer.member("unknown", texts: unknown)
      writer.member("evicting", texts: evicting)
      let warnings = warnings(about: requests.lazy.map(\.key))
      if !warnings.isEmpty { writer.member("warnings", texts: warnings) }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  /// Any text is a valid key. But a blank at either end of a line is far more often a mistake.
  private static func warnings(about keys: some Sequence<Bytes>) -> [String] {
    func isBlank(_ byte: UInt8?) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
    let padded = keys.filter { isBlank($0.array.first) || isBlank($0.array.last) }
    guard let first = padded.first else { return [] }
    return [
      "a space or a tab at the start or the end of a line is part of the key, as in \"\(text(of: first))\" "
        + "(\(Figures.count(padded.count, "line")) in all). If the entry has a name without it, remove it and send the hit again"
    ]
  }

  private static func text(of key: Bytes) -> String { key.text ?? "base64:" + Base64.text(of: key) }
}

import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import NIOCore
import Primitives
import TextFormats
import Wire

// The forms in which a callback's values go to another process, and in which its answers return.

extension Subscription {
  /// It has the options that a callback sets.
  var line: [UInt8] {
    var writer: JSONWriter = JSONWriter()
    writer.object { writer in
      writer.member("op", "sub")
      writer.member("name", name)
      if let cache { writer.member("cache", cache) }
      writer.member("kinds", kinds.map(\.rawValue).sorted().joined(separator: ","))
      if start == .now { writer.member("from", "now") }
      writer.member("inflight", inflight)
      writer.member("batch", batch)
      writer.member("ackwait", DurationText.text(milliseconds: ackWaitMilliseconds))
      if let expireMilliseconds { writer.member("expire", DurationText.text(milliseconds: expireMilliseconds)) }
    }
    return writer.bytes
  }
}

extension SubscriberOp {
  var line: String {
    switch self {
    case .acknowledge(.only(let sequences), let isGone):
      "ack \(sequences.map(String.init).joined(separator: " "))\(isGone ? " gone" : "")"
    case .keep(let sequence, nil): "keep \(sequence)"
    case .nak(let sequence, nil): "nak \(sequence)"
    case .nak(let sequence, let pause?): #"{"op":"nak","seq":\#(sequence),"after":"\#(pause)ms"}"#
    case .callback(let report): report.line
    default: preconditionFailure("a callback does not send \(self)")
    }
  }
}

extension ServerFolder.Space {
  var line: String { JSONValue.object([JSONMember("op", .text("stat")), JSONMember("disk", fields)]).jsonText }
}

extension BlobListing.Adoptions {
  func request(in cache: String) -> HTTPRequest {
    var writer: JSONWriter = JSONWriter()
    for blob in blobs {
      writer.object { writer in
        writer.key(blob.key)
        writer.member("size", blob.sizeBytes)
        writer.member("idle", secondsOfMilliseconds: idleMilliseconds)
        if let written = blob.writtenMilliseconds { writer.member("written", secondsOfMilliseconds: max(0, written)) }
      }
      writer.endLine()
    }
    var request: HTTPRequest = .entries(of: cache, "POST")
    request.body = ByteBuffer(bytes: writer.bytes)
    return request
  }
}

extension HTTPRequest {
  static func entries(of cache: String, _ method: String, below: String = "", query: String = "") -> HTTPRequest {
    HTTPRequest(method: method, path: "/v1/caches/\(cache)/entries\(below)", query: query)
  }
}

extension HTTPResponse {
  /// Throws `nosub` for 404.
  func successfulBody() throws(OpFailure) -> [UInt8] {
    let bytes: [UInt8] = Array(buffer: body)
    if (200..<300).contains(status) { return bytes }
    let detail: String = try JSONValue(answer: bytes).text("detail") ?? "status \(status)"
    throw OpFailure(status == 404 ? .nosub : .unavailable, detail)
  }

  /// A name that is unknown has been forgotten before.
  func checkForgotten() throws(OpFailure) { if status != 404 { _ = try successfulBody() } }
}

extension JSONValue {
  init(answer bytes: some Collection<UInt8>) throws(OpFailure) {
    do { try self.init(parsing: bytes, maxBytes: Limits.maxHTTPBodyBytes) } catch {
      throw OpFailure(.unavailable, "the member's answer cannot be read: \(error)")
    }
  }

  static func lines(in bytes: [UInt8]) throws(OpFailure) -> [JSONValue] {
    try bytes.split(separator: UInt8(ascii: "\n")).map { line throws(OpFailure) in try JSONValue(answer: line) }
  }
}

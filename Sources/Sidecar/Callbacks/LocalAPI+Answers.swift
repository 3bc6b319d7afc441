import LeaseholdClientCore
import NIOCore
import Primitives
import TextFormats
import Wire

extension LocalAPI {
  struct Failure: Error, CustomStringConvertible {
    let status: Int
    let description: String
  }

  /// Returns the body of a successful answer.
  func ask(_ method: String, _ path: String, _ query: String = "", _ body: ByteBuffer = ByteBuffer())
    async throws(Failure) -> [UInt8]
  {
    try await answer(to: HTTPRequest(method: method, path: path, query: query, body: body)).successfulBody()
  }

  static func value(_ bytes: some Collection<UInt8>) throws(Failure) -> JSONValue {
    do { return try JSONValue(parsing: bytes, maxBytes: Limits.maxHTTPBodyBytes) } catch {
      throw Failure(status: 502, description: "the sidecar's answer cannot be read: \(error)")
    }
  }
}

extension HTTPResponse {
  func successfulBody() throws(LocalAPI.Failure) -> [UInt8] {
    let bytes = Array(buffer: body)
    if (200..<300).contains(status) { return bytes }
    throw LocalAPI.Failure(status: status, description: try LocalAPI.value(bytes).text("detail") ?? "status \(status)")
  }

  /// For a part of the event stream, to which the sidecar writes whole lines.
  func lines() throws(LocalAPI.Failure) -> [[UInt8]] {
    try successfulBody().split(separator: UInt8(ascii: "\n")).map(Array.init)
  }
}

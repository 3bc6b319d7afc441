import Primitives
import TextFormats

/// MinIO's audit records. They name an operation in place of a method, and their keys are not percent-encoded.
package enum MinIOLog {
  private static let maxRecordBytes = 1 << 20
  private static let copyHeader = "X-Amz-Copy-Source"

  /// Nil if the object at `start` is not an audit record.
  static func read(_ line: Span<UInt8>, from start: Int) -> AccessLogReading? {
    let bytes = (start..<line.count).map { line[$0] }
    guard let record = try? JSONValue(parsing: bytes, maxBytes: maxRecordBytes), let api = record["api"],
      record["version"] != nil, record["time"] != nil
    else { return nil }
    // The server's own work, such as healing, has no status.
    guard let operation = text(api["name"]), let status = number(api["statusCode"]), (0..<1_000).contains(status),
      let bucket = text(api["bucket"]), let object = text(api["object"]),
      text(record["userAgent"]) != OwnRequests.userAgent
    else { return .remark }
    var request = AccessLogLine(method: .other, status: Int(status), path: Bytes("/\(bucket)/\(object)"))
    switch operation {
    case "GetObject":
      request.method = .get
      if status == 200 { request.sizeBytes = number(record["responseHeader"]?["Content-Length"]) }
    case "HeadObject", "GetObjectAttributes", "SelectObject", "SelectObjectContent": request.method = .head
    case "PutObject":
      // A body that is signed in chunks is longer than the object.
      let headers = record["requestHeader"]
      request.method = .put
      request.sizeBytes = number(headers?["X-Amz-Decoded-Content-Length"]) ?? number(headers?["Content-Length"])
    case "CompleteMultipartUpload", "PostPolicyBucket": request.method = .put
    case "CopyObject":
      // `object` is the source. The path has the copy, and its bucket unless that is in the host's name.
      guard let path = text(record["requestPath"]) else { return nil }
      let isInHost = !path.hasPrefix("/\(bucket)/") && text(record["requestHost"])?.hasPrefix("\(bucket).") == true
      (request.method, request.path) = (.put, Bytes(isInHost ? "/\(bucket)\(path)" : path))
    case "DeleteObject": request.method = .delete
    default: return .remark
    }
    return .request(request)
  }

  /// The object that a record of a copy has read; nil for any other line.
  package static func sourceOfCopy(_ line: ArraySlice<UInt8>) -> AccessLogReading? {
    guard line.first == UInt8(ascii: "{"),
      line.indices.contains(where: { line[$0] == UInt8(ascii: "X") && line[$0...].starts(with: copyHeader.utf8) }),
      let record = try? JSONValue(parsing: line, maxBytes: maxRecordBytes), number(record["api"]?["statusCode"]) == 200,
      let source = text(record["requestHeader"]?[copyHeader])?.prefix(while: { $0 != "?" }),
      let path = PercentEncoding.decoded(Array(source.utf8)[...])
    else { return nil }
    let slash = UInt8(ascii: "/")
    return .request(AccessLogLine(method: .head, status: 200, path: Bytes(path.first == slash ? path : [slash] + path)))
  }

  private static func text(_ value: JSONValue?) -> String? {
    if case .text(let text)? = value, !text.isEmpty { text } else { nil }
  }

  /// Headers have their numbers as text.
  private static func number(_ value: JSONValue?) -> Int64? {
    let number = if case .integer(let number)? = value { number } else { text(value).flatMap { Int64($0) } }
    return number.flatMap { $0 >= 0 ? $0 : nil }
  }
}

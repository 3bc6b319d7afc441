import TextFormats

/// Text rules that HTTP/1.1 and HTTP/2 share.

/// Compares header names without regard to ASCII case.
func sameHeaderName(_ left: String, _ right: String) -> Bool {
  left.utf8.count == right.utf8.count
    && zip(left.utf8, right.utf8).allSatisfy { asciiLowercased($0) == asciiLowercased($1) }
}

@inline(__always)
func asciiLowercased(_ byte: UInt8) -> UInt8 {
  byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte
}

/// Decodes percent-encoding; nil if an escape is broken or the result is not UTF-8.
package func percentDecoded(_ bytes: some Sequence<UInt8>, plusIsSpace: Bool) -> String? {
  let text = bytes.map { plusIsSpace && $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
  return PercentEncoding.decoded(text[...]).flatMap { String(validating: $0, as: UTF8.self) }
}

/// A JSON string literal.
package func jsonQuoted(_ text: String) -> String {
  var quoted = "\""
  for scalar in text.unicodeScalars {
    switch scalar {
    case "\"": quoted += "\\\""
    case "\\": quoted += "\\\\"
    case "\n": quoted += "\\n"
    case "\r": quoted += "\\r"
    case "\t": quoted += "\\t"
    case "\u{0}"..<"\u{20}", "\u{7f}", "\u{2028}", "\u{2029}":
      let hex = String(scalar.value, radix: 16)
      quoted += "\\u" + String(repeating: "0", count: 4 - hex.count) + hex
    default: quoted.unicodeScalars.append(scalar)
    }
  }
  return quoted + "\""
}

/// Replaces control characters in a header value, so that they cannot end the line early.
package func headerSafe(_ value: String) -> String {
  let unsafe: (UInt8) -> Bool = { $0 < 0x20 && $0 != 0x09 || $0 == 0x7f }
  guard value.utf8.contains(where: unsafe) else { return value }
  return String(decoding: value.utf8.map { unsafe($0) ? 0x20 : $0 }, as: UTF8.self)
}

/// The reason phrase of a status code.
package func httpReason(_ status: Int) -> String {
  switch status {
  case 101: "Switching Protocols"
  case 200: "OK"
  case 201: "Created"
  case 202: "Accepted"
  case 204: "No Content"
  case 304: "Not Modified"
  case 400: "Bad Request"
  case 401: "Unauthorized"
  case 403: "Forbidden"
  case 404: "Not Found"
  case 405: "Method Not Allowed"
  case 406: "Not Acceptable"
  case 421: "Misdirected Request"
  case 408: "Request Timeout"
  case 409: "Conflict"
  case 410: "Gone"
  case 411: "Length Required"
  case 412: "Precondition Failed"
  case 413: "Content Too Large"
  case 414: "URI Too Long"
  case 415: "Unsupported Media Type"
  case 422: "Unprocessable Content"
  case 428: "Precondition Required"
  case 429: "Too Many Requests"
  case 431: "Request Header Fields Too Large"
  case 499: "Client Closed Request"
  case 500: "Internal Server Error"
  case 501: "Not Implemented"
  case 502: "Bad Gateway"
  case 503: "Service Unavailable"
  case 504: "Gateway Timeout"
  case 507: "Insufficient Storage"
  default: "Status \(status)"
  }
}

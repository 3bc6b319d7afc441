import TextFormats

/// Why a bucket cannot be used. Each description is a single line.
package enum BucketFault: Error, Hashable, Sendable, CustomStringConvertible {
  /// A flag, a variable or a file of the user's is wrong.
  case settings(String)
  /// The server's answer cannot be understood.
  case answer(String)

  package var description: String {
    switch self {
    case .settings(let reason), .answer(let reason): reason
    }
  }
}

/// A store's answer with a status of 300 or more.
package struct StoreRefusal: Error, Hashable, Sendable, CustomStringConvertible {
  package var status: Int
  /// S3's name of the error, such as `NoSuchKey`. Answers to HEAD have none.
  package var code: String
  package var message: String
  /// Where the bucket is, if the store says so.
  package var region: String?

  private static let temporaryCodes: Set<String> = [
    "SlowDown", "RequestTimeout", "InternalError", "ServiceUnavailable", "OperationAborted", "ThrottlingException",
    "TooManyRequests", "Throttling", "IDPCommunicationError",
  ]
  private static let credentialCodes: Set<String> = ["ExpiredToken", "InvalidToken", "TokenRefreshRequired"]
  private static let maxMessageCharacters = 300

  package init(status: Int, code: String = "", message: String = "") {
    self.status = status
    self.code = code
    self.message = message
  }

  /// - Parameter region: the header `x-amz-bucket-region`.
  package init(status: Int, body: [UInt8], region: String? = nil) {
    // STS puts the error into an `ErrorResponse`.
    let error = (try? XMLElement(parsing: body)).map { $0.first("Error") ?? $0 }
    let isError = error?.name == "Error"
    let text =
      isError ? error?.string("Message") : String(decoding: body.prefix(Self.maxMessageCharacters), as: UTF8.self)
    self.init(status: status, code: (isError ? error?.string("Code") : nil) ?? "", message: text ?? "")
    self.region = region ?? (isError ? error?.string("Region") : nil)
  }

  /// The same request may succeed soon.
  package var isTemporary: Bool {
    status >= 500 && status != 501 || status == 429 || Self.temporaryCodes.contains(code)
  }

  /// Other credentials may be permitted: those in use may have expired, or be wrong. An expired token gets 400, and
  /// an answer to HEAD has no code.
  package var concernsCredentials: Bool {
    status == 401 || status == 403 || status == 400 && code.isEmpty || Self.credentialCodes.contains(code)
  }

  /// The beginning of the message, on one line.
  package var words: Substring {
    message.split { $0.isWhitespace }.joined(separator: " ").prefix(Self.maxMessageCharacters)
  }

  package var description: String {
    var text = "the store answers \(status)"
    if !code.isEmpty { text += " \(code)" }
    if !words.isEmpty { text += ": \(words)" }
    if let remedy { text += " (\(remedy))" }
    return text
  }

  private var remedy: String? {
    switch (status, code) {
    case (301, _), (_, "AuthorizationHeaderMalformed"), (_, "PermanentRedirect"):
      region.map { "the bucket is in \($0): set AWS_REGION=\($0)" }
    case (_, "ExpiredToken"): "the keys have ended: give Leasehold a source that renews them, as docs/buckets.md shows"
    case (_, "RequestTimeTooSkewed"): "set this machine's clock"
    case (403, ""): "the credentials must permit GetObject, DeleteObject and ListBucket"
    default: nil
    }
  }
}

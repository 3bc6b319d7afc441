import TextFormats

/// The hashes of a signature, which libcrypto computes.
package struct SignatureHashes: Sendable {
  package var sha256: @Sendable (_ message: [UInt8]) -> [UInt8]
  package var hmac: @Sendable (_ key: [UInt8], _ message: [UInt8]) -> [UInt8]

  package init(
    sha256: @escaping @Sendable ([UInt8]) -> [UInt8], hmac: @escaping @Sendable ([UInt8], [UInt8]) -> [UInt8]
  ) {
    self.sha256 = sha256
    self.hmac = hmac
  }
}

/// Signs requests with AWS' signature version 4, in the `authorization` header.
package struct RequestSignature: Sendable {
  private static let algorithm = "AWS4-HMAC-SHA256"

  private let credentials: BucketCredentials
  private let region: String
  private let hashes: SignatureHashes

  package init(_ credentials: BucketCredentials, region: String, hashes: SignatureHashes) {
    self.credentials = credentials
    self.region = region
    self.hashes = hashes
  }

  /// All headers to send: those of the request, and the signature with what belongs to it.
  /// - Parameter milliseconds: the time since 1970. Servers refuse requests that are off by more than 15 minutes.
  package func headers(
    of request: StoreRequest, at address: BucketAddress, milliseconds: Int64
  ) -> [StoreRequest.Field] {
    // 2013-05-24T00:00:00Z is written as 20130524T000000Z.
    let time = TimestampText.text(milliseconds: milliseconds).filter { $0 != "-" && $0 != ":" }
    let bodyHash = hex(hashes.sha256(request.body))
    var headers = request.headers
    headers.append(.init("host", address.authority))
    headers.append(.init("x-amz-content-sha256", bodyHash))
    headers.append(.init("x-amz-date", time))
    if let token = credentials.sessionToken { headers.append(.init("x-amz-security-token", token)) }

    let signed = headers.map { StoreRequest.Field($0.name.lowercased(), Self.trimmed($0.value)) }
      .sorted { $0.name < $1.name }
    let names = signed.map(\.name).joined(separator: ";")
    let canonical =
      [request.method, address.path(of: request.key), request.queryText]
      + signed.map { "\($0.name):\($0.value)" } + ["", names, bodyHash]
    let day = String(time.prefix(8))
    let scope = "\(day)/\(region)/s3/aws4_request"
    let text = [Self.algorithm, time, scope, hex(hashes.sha256(Array(canonical.joined(separator: "\n").utf8)))]
    let signature = hex(hashes.hmac(key(day), Array(text.joined(separator: "\n").utf8)))
    let proof =
      "\(Self.algorithm) Credential=\(credentials.accessKeyID)/\(scope), SignedHeaders=\(names), Signature=\(signature)"
    return headers + [.init("authorization", proof)]
  }

  private func key(_ day: String) -> [UInt8] {
    var key = Array("AWS4\(credentials.secretAccessKey)".utf8)
    for part in [day, region, "s3", "aws4_request"] { key = hashes.hmac(key, Array(part.utf8)) }
    return key
  }

  private func hex(_ bytes: [UInt8]) -> String {
    var text = ""
    for byte in bytes { text += (byte < 16 ? "0" : "") + String(byte, radix: 16) }
    return text
  }

  /// Without spaces at both ends, and with single spaces within.
  private static func trimmed(_ value: String) -> String { value.split(separator: " ").joined(separator: " ") }
}

import AdapterCore
import PKI
import Testing

/// The examples in AWS' manual: "Authenticating Requests: Using the Authorization Header".
@Suite struct SignatureTests {
  private let signature = RequestSignature(
    BucketCredentials(accessKeyID: "AKIAIOSFODNN7EXAMPLE", secretAccessKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"),
    region: "us-east-1",
    hashes: SignatureHashes(
      sha256: { SHA256.digest(of: $0) }, hmac: { key, message in HMACSHA256.code(of: message, key: key) }))

  private func sign(_ request: StoreRequest) throws -> String {
    let address = try BucketAddress(bucket: "examplebucket", endpoint: "https://s3.amazonaws.com")
    let headers = signature.headers(of: request, at: address, milliseconds: 1_369_353_600_000)
    let proof = try #require(headers.first { $0.name == "authorization" }?.value)
    return String(proof.suffix(64))
  }

  @Test("Signatures are those that Amazon publishes")
  func published() throws {
    var get = StoreRequest("GET", key: "test.txt")
    get.headers = [.init("Range", "bytes=0-9")]
    #expect(try sign(get) == "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41")
    var put = StoreRequest("PUT", key: "test$file.text")
    put.headers = [.init("Date", "Fri, 24 May 2013 00:00:00 GMT"), .init("x-amz-storage-class", "REDUCED_REDUNDANCY")]
    put.body = Array("Welcome to Amazon S3.".utf8)
    #expect(try sign(put) == "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd")
    var lifecycle = StoreRequest("GET")
    lifecycle.query = [.init("lifecycle", "")]
    #expect(try sign(lifecycle) == "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543")
    var list = StoreRequest("GET")
    list.query = [.init("prefix", "J"), .init("max-keys", "2")]
    #expect(try sign(list) == "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
  }

  @Test("A session token is sent and signed")
  func token() throws {
    let signature = RequestSignature(
      BucketCredentials(accessKeyID: "a", secretAccessKey: "b", sessionToken: "t"), region: "r",
      hashes: SignatureHashes(sha256: { _ in [1] }, hmac: { _, _ in [2] }))
    let address = try BucketAddress(bucket: "b", endpoint: "http://h:1")
    let headers = signature.headers(of: StoreRequest("GET"), at: address, milliseconds: 0)
    #expect(headers.contains(.init("x-amz-security-token", "t")))
    #expect(
      headers.last?.value
        == "AWS4-HMAC-SHA256 Credential=a/19700101/r/s3/aws4_request, "
        + "SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-security-token, Signature=02")
  }
}

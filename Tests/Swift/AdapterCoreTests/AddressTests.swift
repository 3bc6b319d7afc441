import AdapterCore
import Primitives
import Testing

@Suite struct AddressTests {
  private func urls(_ bucket: String, _ endpoint: String, _ style: BucketAddress.Style = .auto) throws -> [String] {
    let address = try BucketAddress(bucket: bucket, endpoint: endpoint, style: style)
    let keys: [Bytes?] = [nil, "a b/ü"]
    return keys.map { "\(address.isSecure ? "https" : "http")://\(address.authority)\(address.path(of: $0))" }
  }

  @Test("The bucket's name is in the host on Amazon's servers, and in the path elsewhere")
  func styles() throws {
    #expect(
      try urls("b", "https://s3.eu-west-1.amazonaws.com/")
        == ["https://b.s3.eu-west-1.amazonaws.com/", "https://b.s3.eu-west-1.amazonaws.com/a%20b/%C3%BC"])
    #expect(try urls("b.c", "https://s3.amazonaws.com")[0] == "https://s3.amazonaws.com/b.c")
    #expect(try urls("b", "HTTP://minio:9000/") == ["http://minio:9000/b", "http://minio:9000/b/a%20b/%C3%BC"])
    #expect(
      try urls("b", "http://minio-1.eu-west-1.elb.amazonaws.com")[0] == "http://minio-1.eu-west-1.elb.amazonaws.com/b")
    #expect(try urls("b", "https://[::1]/s3/")[0] == "https://[::1]/s3/b")
    #expect(try urls("b", "http://[::1]:9000")[0] == "http://[::1]:9000/b")
    #expect(try urls("b", "https://store:443", .virtual)[0] == "https://b.store/")
    #expect(try urls("b", "https://s3.amazonaws.com", .path)[0] == "https://s3.amazonaws.com/b")
  }

  @Test(
    "An endpoint that is not a URL of a server is refused",
    arguments: [
      "minio:9000", "ftp://minio", "https://", "http://a:b:c", "http://user@host", "http://host:0", "http://h?x",
    ])
  func wrong(endpoint: String) {
    #expect(throws: BucketFault.self) { try BucketAddress(bucket: "b", endpoint: endpoint) }
  }

  @Test("A bucket is named with or without a prefix")
  func places() throws {
    #expect(try BucketPlace("builds").description == "s3://builds/")
    for text in ["builds/cc/", "builds/cc", "s3://builds/cc", "S3://builds//cc/"] {
      let place = try BucketPlace(text)
      #expect(place.bucket == "builds" && place.prefix == "cc/")
    }
    for text in ["", "/cc", "s3://", "http://host/b", "a b"] {
      #expect(throws: BucketFault.self) { try BucketPlace(text) }
    }
  }
}

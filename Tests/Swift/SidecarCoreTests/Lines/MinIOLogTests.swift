import AccessLogs
import Primitives
import SidecarCore
import Testing

@Suite struct MinIOLogTests {
  private let mapping = HookMapping(cache: "c", strippedPrefixes: ["/builds/c/"])

  private func record(
    _ operation: String, _ object: String = "c/k", status: Int = 200, more: String = #""userAgent":"curl""#
  ) -> ArraySlice<UInt8> {
    let api =
      #""name":"\#(operation)","bucket":"builds","object":"\#(object)","statusCode":\#(status),"rx":137,"tx":298"#
    return Array(
      #"{"version":"1","time":"2026-12-26T17:48:22.06Z","trigger":"incoming","api":{\#(api)},\#(more)}"#.utf8)[...]
  }

  private func upload(_ key: Bytes, _ sizeBytes: Int64? = nil) -> LineMeaning {
    .report(key: key, .register(EntryRegistration(sizeBytes: sizeBytes)))
  }

  @Test("Reads are hits, and keys are taken literally")
  func reads() {
    let download = record("GetObject", #"c/a b+%2F\u0026?"#, more: #""responseHeader":{"Content-Length":"332"}"#)
    #expect(mapping.meaning(of: download) == .report(key: "a b+%2F&?", .read(sizeBytes: 332)))
    let part = record("GetObject", status: 206, more: #""responseHeader":{"Content-Length":"5"}"#)
    for line in [part, record("HeadObject"), record("GetObject", status: 304)] {
      #expect(mapping.meaning(of: line) == .report(key: "k", .hit))
    }
    #expect(mapping.meaning(of: record("GetObject", status: 404)) == .nothing)
    #expect(mapping.meaning(of: record("GetObject", "other/k")) == .outside)
  }

  @Test("Only a whole upload gives a size")
  func uploads() {
    let plain = record("PutObject", more: #""requestHeader":{"Content-Length":"332"}"#)
    #expect(mapping.meaning(of: plain) == upload("k", 332))
    let chunked = record(
      "PutObject", more: #""requestHeader":{"Content-Length":"505","X-Amz-Decoded-Content-Length":"332"}"#)
    #expect(mapping.meaning(of: chunked) == upload("k", 332))
    #expect(mapping.meaning(of: record("CompleteMultipartUpload")) == upload("k"))
  }

  @Test("A copy registers its destination")
  func copies() {
    for place in [
      #""requestPath":"/builds/c/copy","requestHost":"builds.example""#,
      #""requestPath":"/c/copy","requestHost":"builds.minio.example""#,
    ] {
      #expect(mapping.meaning(of: record("CopyObject", more: place)) == upload("copy"))
    }
  }

  @Test("Parts, tags and the janitor's own requests have no effect")
  func others() {
    #expect(mapping.meaning(of: record("DeleteObject", status: 204)) == .report(key: "k", .evict))
    for line in [
      record("PutObjectPart"), record("AbortMultipartUpload", status: 204), record("DeleteObjectTagging", status: 204),
      record("ListObjectsV2", ""), record("HeadObject", more: #""userAgent":"\#(OwnRequests.userAgent)""#),
    ] {
      #expect(mapping.meaningUnlessRemark(of: line) == nil)
    }
  }

  @Test("A damaged read never becomes a deletion, and a cut record is unreadable")
  func damage() {
    var random = SeededGenerator(seed: 43)
    let whole = record("GetObject", more: #""responseHeader":{"Content-Length":"332"}"#)
    let marks = Array(#"{}[]":,\-0e "#.utf8) + [0, 0xff]
    for length in 1..<whole.count { #expect(mapping.meaning(of: whole.prefix(length)) == .unreadable) }
    for _ in 0..<5_000 {
      var line = whole
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        line[Int.random(in: line.indices, using: &random)] = marks[Int.random(in: marks.indices, using: &random)]
      }
      if case .report(_, let request) = mapping.meaning(of: line) { #expect(request != .evict) }
    }
  }
}

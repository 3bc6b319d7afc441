import AdapterCore
import Primitives
import Testing
import TextFormats

/// What stores answer, as XML.
@Suite struct AnswerTests {
  @Test("A listing is read with any keys")
  func listing() throws {
    let page = try ObjectPage(
      parsing: Array(
        """
        <?xml version="1.0" encoding="UTF-8"?>
        <ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>b</Name><!-- x -->
          <EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>
          <Contents><Key>a%2Fb+c%0A%26</Key><LastModified>2013-05-24T00:00:00.250Z</LastModified>
            <ETag>&quot;e1&quot;</ETag><Size>7</Size><Owner><ID>x</ID></Owner></Contents>
          <NextContinuationToken>t/+=</NextContinuationToken>
        </ListBucketResult>
        """.utf8))
    #expect(
      page.objects == [
        StoredObject(key: "a/b c\n&", sizeBytes: 7, modifiedAtMilliseconds: 1_369_353_600_250, tag: "\"e1\"")
      ])
    #expect(page.continuation == "t/+=")
  }

  @Test("Without an encoding, keys are taken as they are")
  func plainListing() throws {
    let page = try ObjectPage(
      parsing: Array(
        ("<s:ListBucketResult xmlns:s='x'><s:Contents><s:Key>a+b%20&#x1;<![CDATA[<]]></s:Key><s:Size>0</s:Size>"
          + "<s:LastModified>2013-05-24T00:00:00Z</s:LastModified></s:Contents><s:Empty a='>'/></s:ListBucketResult>")
          .utf8))
    #expect(page.objects.map(\.key) == ["a+b%20\u{1}<"] && page.continuation == nil)
  }

  @Test(
    "Broken answers are refused",
    arguments: [
      "", "<html>", "<ListBucketResult>", "<Error><Code>x</Code></Error>", "<a/><b/>",
      "<!DOCTYPE a><ListBucketResult/>",
      "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
      "<ListBucketResult>&x;</ListBucketResult>",
      "<ListBucketResult><Contents><Key>a</Key></Contents></ListBucketResult>", "<ListBucketResult></Other>",
      "<ListBucketResult a=\"", String(repeating: "<a>", count: 100),
    ])
  func broken(text: String) {
    #expect(throws: BucketFault.self) { try ObjectPage(parsing: Array(text.utf8)) }
  }

  @Test("A listing that is cut is refused, and a damaged one never gains an object")
  func damaged() {
    let whole = Array(
      ("<?xml version='1.0'?><ListBucketResult a='b'><!-- c --><Contents><Key>a&amp;&#x41;<![CDATA[<]]></Key><Size>7</Size>"
        + "<LastModified>2013-05-24T00:00:00Z</LastModified></Contents></ListBucketResult>").utf8)
    for length in whole.indices {
      #expect(throws: BucketFault.self) { try ObjectPage(parsing: Array(whole[..<length])) }
    }
    var random = SeededGenerator(seed: 43)
    let marks = Array("<>/&#;x'![]-?9 ".utf8) + [0, 0xff]
    for _ in 0..<20_000 {
      var text = whole
      for _ in 0..<Int.random(in: 1...3, using: &random) {
        let (place, mark) = (
          Int.random(in: text.indices, using: &random), Int.random(in: marks.indices, using: &random)
        )
        text.replaceSubrange(place..<place + Int.random(in: 0...1, using: &random), with: [marks[mark]])
      }
      if let page = try? ObjectPage(parsing: text) {
        #expect(page.objects.count <= 1 && page.objects.allSatisfy { $0.sizeBytes >= 0 })
      }
    }
  }

  @Test("A deletion names objects with any characters that XML can carry")
  func deletion() throws {
    let object = StoredObject(key: "a<&>\r\n", sizeBytes: 1, modifiedAtMilliseconds: 0, tag: "\"e\"")
    var request = ObjectDeletion.request([object], onlyUnchanged: true) { "md5 of \($0.count)" }
    #expect(
      String(decoding: request.body, as: UTF8.self).hasSuffix(
        "<Object><Key>a&lt;&amp;&gt;&#13;&#10;</Key><ETag>&quot;e&quot;</ETag></Object></Delete>"))
    #expect(request.headers.first == .init("content-md5", "md5 of \(request.body.count)"))
    request = ObjectDeletion.request([object], onlyUnchanged: false) { _ in "" }
    #expect(!String(decoding: request.body, as: UTF8.self).contains("ETag"))
    #expect(ObjectDeletion.canName("a\n\u{7f}ü") && !ObjectDeletion.canName("a\u{1}"))
  }

  @Test("Only objects that the store names as deleted count as deleted")
  func outcomes() throws {
    let objects = (["a&b", "b", "c", "d", "e"] as [Bytes]).map {
      StoredObject(key: $0, sizeBytes: 1, modifiedAtMilliseconds: 0)
    }
    let outcomes = try ObjectDeletion.outcomes(
      of: objects,
      parsing: Array(
        """
        <DeleteResult><Deleted><Key>a&amp;b</Key></Deleted>
        <Error><Key>b</Key><Code>AccessDenied</Code><Message>no</Message></Error>
        <Error><Key>c</Key><Code>PreconditionFailed</Code></Error><Error><Key>d</Key><Code>NoSuchKey</Code></Error>
        </DeleteResult>
        """.utf8))
    #expect(outcomes["a&b"] == .deleted && outcomes["b"] == .refused("AccessDenied: no"))
    #expect(outcomes["c"] == .changed && outcomes["d"] == .deleted)
    guard case .refused = outcomes["e"] else { return #expect(Bool(false), "\(outcomes)") }
    #expect(throws: BucketFault.self) {
      try ObjectDeletion.outcomes(of: objects, parsing: Array("<Error><Code>InternalError</Code></Error>".utf8))
    }
  }

  @Test("Refusals say what to do, and whether to try again")
  func refusals() {
    let region = StoreRefusal(
      status: 400,
      body: Array(
        "<Error><Code>AuthorizationHeaderMalformed</Code><Message>x</Message><Region>eu-west-1</Region></Error>".utf8))
    #expect(region.description.contains("set AWS_REGION=eu-west-1") && !region.isTemporary)
    #expect(StoreRefusal(status: 503, body: Array("<Error><Code>SlowDown</Code></Error>".utf8)).isTemporary)
    #expect(StoreRefusal(status: 400, code: "ExpiredToken").concernsCredentials)
    #expect(
      StoreRefusal(status: 502, body: Array("<html>\nBad gateway".utf8)).description.contains("502: <html> Bad gateway")
    )
    #expect(!StoreRefusal(status: 403).isTemporary)
  }

  @Test("Times in headers are read")
  func dates() {
    #expect(TimestampText.milliseconds(inAnyZone: "Fri, 24 May 2013 00:00:00 GMT") == 1_369_353_600_000)
    #expect(TimestampText.milliseconds(inAnyZone: "Friday, 24-May-13 00:00:00 GMT") == nil)
  }
}

import AccessLogs
import Primitives
import SidecarCore
import Testing

@Suite struct LineMeaningTests {
  private func combined(_ target: String, status: Int = 200) -> ArraySlice<UInt8> {
    Array(#"h - - [t] "HEAD \#(target) HTTP/1.1" \#(status) 0"#.utf8)[...]
  }

  /// Addresses lead to files in the same way as in nginx and Apache.
  @Test("Request targets are parsed as web servers parse them")
  func addresses() {
    let mapping = HookMapping(cache: "c", strippedPrefixes: ["/cache/"])
    let keys: [String: Bytes] = [
      "/cache/k": "k", "/cache//9/c//k": "9/c/k", "//cache/k": "k", "/cache/./a/./k": "a/k", "/cache/a/b/../k": "a/k",
      "/x/../cache/k": "k", "/../../cache/k": "k", "/cache/a%2Fb": "a/b", "/%63ache%2f%2Fk": "k",
      "/cache/%2e%2E/cache/k": "k", "/cache/k?a//b#c": "k", "/cache/k#c?": "k", "/cache/a%3Fb%23c%25": "a?b#c%",
      "http://h:1/cache/k": "k", "https://[::1]/cache//k": "k", "/cache/.hidden": ".hidden",
      "/cache/a.b/..c": "a.b/..c",
      "/cache/a+b": "a+b", "/cache/%FF": [0xff], "/cache/a%0Ab": "a\nb",
    ]
    for (target, key) in keys {
      #expect(mapping.meaning(of: combined(target)) == .report(key: key, .hit), "\(target)")
    }
    for target in [
      "/cache/", "/cache", "/cache//", "/cache/a/", "/cache/a/.", "/cache/a/..", "/", "*", "h:443", "http://h",
    ] {
      #expect(mapping.meaning(of: combined(target)) == .nothing, "\(target)")
    }
    for target in ["/k", "/cache2/k", "/ccache/k", "/cache/../k", "/a/cache/k", "/Cache/k"] {
      #expect(mapping.meaning(of: combined(target)) == .outside, "\(target)")
      #expect(mapping.meaning(of: combined(target, status: 404)) == .outside, "\(target)")
    }
    for target in [
      "/cache/%", "/cache/%4", "/cache/%zz", "/cache/a%00b", "/cache/a\\x00b",
      "/cache/" + String(repeating: "x", count: 1_025),
    ] {
      #expect(mapping.meaning(of: combined(target)) == .unreadable, "\(target)")
      #expect(mapping.meaning(of: combined(target, status: 400)) == .nothing, "\(target)")
    }
  }

  @Test("A prefix may end with a slash or without one")
  func prefixes() {
    func key(_ target: String, _ prefix: Bytes) -> LineMeaning {
      HookMapping(cache: "c", strippedPrefixes: [prefix]).meaning(of: combined(target))
    }
    for prefix: Bytes in ["/a/b", "/a/b/", "/a/b//"] {
      #expect(key("/a/b/k", prefix) == .report(key: "k", .hit))
      #expect(key("/a/bc/k", prefix) == .outside)
    }
    #expect(key("/k", "/") == .report(key: "k", .hit))
    #expect(key("/cache-k", "/cache-") == .report(key: "k", .hit), "the beginning of a name")
  }

  @Test("A cache may have several prefixes, of which the longest counts")
  func severalPrefixes() {
    let mapping = HookMapping(cache: "c", strippedPrefixes: ["/cache/", "/ro/", "/cache/v2/"])
    for target in ["/cache/k", "/ro/k", "/cache/v2/k"] {
      #expect(mapping.meaning(of: combined(target)) == .report(key: "k", .hit), "\(target)")
    }
    #expect(mapping.meaning(of: combined("/other/k")) == .outside)
    #expect(mapping.prefixText == "/cache/v2/ or /cache/ or /ro/")
  }

  @Test("Lines mean hits, registrations and evictions")
  func meanings() {
    let mapping = HookMapping(cache: "c")
    func meaning(_ line: String) -> LineMeaning { mapping.meaning(of: Array(line.utf8)[...]) }
    #expect(meaning("PUT 201 5 /k") == .report(key: "k", .register(EntryRegistration(sizeBytes: 5))))
    #expect(meaning("PUT 204 - /k") == .report(key: "k", .register(EntryRegistration())))
    for line in ["HEAD 200 - /k", "GET 200 - /k", "GET 200 0 /k", "GET 206 5 /k", "GET 304 5 /k", "HEAD 200 5 /k"] {
      #expect(meaning(line) == .report(key: "k", .hit), "\(line)")
    }
    #expect(meaning("GET 200 5 /k") == .report(key: "k", .read(sizeBytes: 5)))
    #expect(meaning("DELETE 204 - /k") == .report(key: "k", .evict))
    for line in ["GET 404 - /k", "PUT 499 0 /k", "PUT 507 - /k", "POST 200 - /k", "MKCOL 201 - /k"] {
      #expect(meaning(line) == .nothing, "\(line)")
    }
  }

  @Test("A redirected download renews a known entry, and registers none")
  func redirects() {
    let mapping = HookMapping(cache: "c")
    for status in [302, 303, 307, 308] {
      for method in ["GET", "HEAD"] {
        #expect(mapping.meaning(of: Array("\(method) \(status) 9 /k".utf8)[...]) == .report(key: "k", .renew))
      }
    }
    for line in ["GET 301 - /k", "PUT 307 5 /k", "DELETE 307 - /k"] {
      #expect(mapping.meaning(of: Array(line.utf8)[...]) == .nothing, "\(line)")
    }
  }

  @Test("S3's subresources neither delete an object nor give it a size")
  func subresources() throws {
    let mapping = HookMapping(cache: "c", format: try AccessLogFormat("{method} {status} {size} {uri}"))
    let unsized = EntryRequest.register(EntryRegistration())
    let requests: [String: EntryRequest?] = [
      "POST 200 - /k?uploads": nil, "PUT 200 8 /k?partNumber=2&uploadId=a": nil, "GET 200 8 /k?uploadId=a": nil,
      "DELETE 204 - /k?uploadId=a&x-id=AbortMultipartUpload": nil, "POST 200 99 /k?uploadId=a": unsized,
      "DELETE 204 - /k?tagging": nil, "PUT 200 130 /k?versionId=1&tagging=": nil, "GET 200 130 /k?acl": nil,
      "PUT 200 0 /k": unsized, "PUT 200 7 /k?x-id=CopyObject": unsized, "GET 200 99 /k?attributes": .hit,
      "GET 206 8 /k?partNumber=1": .hit, "GET 200 5 /k?X-Amz-Signature=acl&x-id=GetObject": .read(sizeBytes: 5),
      "DELETE 204 - /k?versionId=1": .evict, "GET 200 5 /k?": .read(sizeBytes: 5),
      "GET 200 5 /k?&=&": .read(sizeBytes: 5),
    ]
    for (line, request) in requests {
      #expect(
        mapping.meaning(of: Array(line.utf8)[...]) == request.map { .report(key: "k", $0) } ?? .nothing, "\(line)")
    }
  }

  @Test("A batch contains each key once, and keeps the order where it matters")
  func batches() {
    var batch = HookBatch()
    let taken = [
      batch.add("k", .hit), batch.add("k", .hit), batch.add("j", .hit),
      batch.add("k", .register(EntryRegistration(sizeBytes: 1))), batch.add("j", .evict),
    ]
    #expect(taken.allSatisfy { $0 })
    let evictsRegistered = batch.add("k", .evict)
    #expect(!evictsRegistered, "registered, then deleted: two steps")
    let hitsEvicted = batch.add("j", .read(sizeBytes: 1))
    #expect(!hitsEvicted)
    #expect(batch.requests.count == 2)
    #expect(batch.lineCount == 5)
  }

  @Test("A batch keeps the size that a line contains")
  func batchSizes() {
    func folded(_ requests: EntryRequest...) -> EntryRequest? {
      var batch = HookBatch()
      for request in requests { if !batch.add("k", request) { return nil } }
      return batch.requests[0].request
    }
    let unknown = EntryRequest.register(EntryRegistration())
    #expect(folded(.hit, .read(sizeBytes: 5), .hit) == .read(sizeBytes: 5))
    #expect(folded(.read(sizeBytes: 5), .read(sizeBytes: 3)) == .read(sizeBytes: 5), "a reader who broke off")
    #expect(folded(unknown, .read(sizeBytes: 5)) == .register(EntryRegistration(sizeBytes: 5)))
    #expect(
      folded(.register(EntryRegistration(sizeBytes: 4)), .read(sizeBytes: 5))
        == .register(EntryRegistration(sizeBytes: 5)))
    #expect(folded(.read(sizeBytes: 5), unknown) == unknown, "another blob")
  }

  @Test("A tally keeps examples")
  func examples() {
    var total = LineTally()
    var tally = LineTally()
    tally.count(.report(key: "k", .hit), of: [1])
    tally.count(.nothing, of: [2])
    tally.count(.outside, of: Array("first".utf8)[...])
    tally.count(.outside, of: Array("second".utf8)[...])
    tally.count(.unreadable, of: Array(repeating: UInt8(ascii: "x"), count: 1_000)[...])
    tally.countTooLong(2)
    total += tally
    total += LineTally()
    total += tally
    #expect([total.reports, total.idle, total.outside, total.unreadable] == [2, 2, 4, 6])
    #expect(total.outsideExample == "first")
    #expect(total.unreadableExample == String(repeating: "x", count: 300) + "…")
  }
}

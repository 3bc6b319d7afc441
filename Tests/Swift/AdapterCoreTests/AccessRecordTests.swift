import AdapterCore
import Primitives
import SidecarCore
import Testing

/// Server access logs of S3 and Ceph.
@Suite struct AccessRecordTests {
  private static func line(_ middle: String, agent: String = "sdk/1", time: String = "02/Jan/1970:01:00:00 +0100")
    -> String
  {
    "owner builds [\(time)] 192.0.2.3 arn:aws:iam::1:user/ci 3E57 \(middle) 7 - \"-\" \"\(agent)\" - host= SigV4"
  }

  private static func read(_ text: String) -> AccessRecord? { AccessRecord(Array(text.utf8)[...]) }

  private static let get = #"REST.GET.OBJECT c/k "GET /c/k HTTP/1.1" 200 - 3 333"#

  @Test("A record has its bucket, time, key and the size of the whole object")
  func fields() throws {
    let record = try #require(Self.read(Self.line(Self.get)))
    #expect(record.bucket == "builds" && record.key == "c/k" && record.sizeBytes == 333)
    #expect(record.atMilliseconds == 86_401_000 && record.meaning == .read)
  }

  @Test("A bucket may have a tenant, and a + may be a space")
  func spellings() throws {
    let place = try BucketPlace("builds/c")
    let table: [(String, Set<Bytes>)] = [
      ("REST.COPY.OBJECT_GET c/a+b - 200 - - 5", ["c/a+b", "c/a b"]),
      (#"REST.GET.OBJECT c/a%2Bb "GET /c/a+b HTTP/1.1" 200 - 3 3"#, ["c/a+b", "c/a b"]),
      (#"REST.GET.OBJECT c/a%252Bb "GET /c/a%2Bb HTTP/1.1" 200 - 3 3"#, ["c/a+b"]),
    ]
    for (middle, keys) in table {
      var harvest = LogHarvest(of: place)
      harvest.read(
        Array(Self.line(middle).replacing(" builds ", with: " acme:builds ").utf8),
        of: StoredObject(key: "log", sizeBytes: 1, modifiedAtMilliseconds: 90_000_000), in: place, isLast: true)
      #expect(Set(harvest.uses.map(\.object)) == keys, "\(middle)")
    }
  }

  @Test("Each operation has its meaning")
  func operations() {
    let table: [(AccessRecord.Meaning, String)] = [
      (.read, "REST.HEAD.OBJECT WEBSITE.GET.OBJECT REST.COPY.OBJECT_GET REST.COPY.PART_GET REST.HEAD.get_obj"),
      (.write, "REST.PUT.OBJECT REST.COPY.OBJECT REST.POST.UPLOAD REST.PUT.put_obj REST.POST.complete_multipart"),
      (
        .nothing,
        "REST.PUT.PART REST.POST.UPLOADS REST.DELETE.UPLOAD REST.GET.UPLOAD REST.GET.OBJECT_TAGGING REST.PUT.ACL"
      ),
      (
        .nothing,
        "REST.DELETE.OBJECT BATCH.DELETE.OBJECT S3.EXPIRE.OBJECT S3.TRANSITION_SIA.OBJECT REST.DELETE.delete_obj"
      ),
      (.unknown(operation: "REST.GET.NOVELTY"), "REST.GET.NOVELTY"),
    ]
    for (meaning, operations) in table {
      for operation in operations.split(separator: " ") {
        #expect(Self.read(Self.line("\(operation) c/k - 200 - - 5"))?.meaning == meaning, "\(operation)")
      }
    }
  }

  @Test("Failures, listings, Ceph's parts and a janitor's requests are not uses")
  func nothing() {
    for text in [
      Self.line(#"REST.GET.OBJECT c/k "GET /c/k HTTP/1.1" 404 NoSuchKey 3 -"#),
      Self.line(#"REST.GET.BUCKET - "GET /?list-type=2 HTTP/1.1" 200 - 3 -"#),
      Self.line(#"REST.PUT.put_obj c/k "PUT /builds/c/k?partNumber=1&uploadId=2 HTTP/1.1" 200 - - 5"#),
      Self.line(#"REST.HEAD.get_obj c/k "HEAD /builds/c/k?x-leasehold-janitor=1 HTTP/1.1" 200 - - 5"#),
      Self.line(Self.get, agent: "leasehold-janitor"),
    ] {
      #expect(Self.read(text)?.meaning == .nothing, "\(text)")
    }
  }

  @Test(
    "A key may be encoded twice, once or not at all",
    arguments: ["c/a%2520%252B%253A%252541", "c/a%20%2B%3A%2541", "c/a +:%41"])
  func keys(field: String) {
    let text = Self.line("REST.GET.OBJECT \(field) \"GET /builds/c/a%20%2B%3A%2541?q=\" 404 HTTP/1.1\" 206 - 3 5")
    #expect(Self.read(text)?.key == "c/a +:%41" && Self.read(text)?.meaning == .read)
  }

  @Test("A log gives the same uses wherever it is cut, and damage never gives a use outside the cache")
  func damaged() throws {
    let (place, log) = (
      try BucketPlace("builds/c"), StoredObject(key: "log", sizeBytes: 1, modifiedAtMilliseconds: 90_000_000)
    )
    let whole = Array(
      [Self.line(Self.get), "", Self.line("REST.COPY.OBJECT_GET c/%2541 - 200 - - 5")].joined(separator: "\r\n").utf8)
    func harvest(_ text: [UInt8], cut: Int) -> LogHarvest {
      var harvest = LogHarvest(of: place)
      harvest.read(Array(text[..<cut]), of: log, in: place, isLast: false)
      harvest.read(Array(text[cut...]), of: log, in: place, isLast: true)
      return harvest
    }
    for cut in whole.indices { #expect(harvest(whole, cut: cut).lastUses.map(\.object) == ["c/A", "c/k"]) }
    var random = SeededGenerator(seed: 43)
    let marks = Array("\" -%[]/:+.9\n".utf8) + [0, 0xff]
    for _ in 0..<10_000 {
      var text = whole
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        let place = Int.random(in: 0..<text.count - 8, using: &random)
        text.replaceSubrange(
          place..<place + Int.random(in: 0...8, using: &random),
          with: [marks[Int.random(in: marks.indices, using: &random)]])
      }
      let uses = harvest(text, cut: Int.random(in: text.indices, using: &random)).uses
      #expect(uses.allSatisfy { $0.object.hasPrefix("c/") && $0.sizeBytes >= 0 && $0.atMilliseconds <= 90_001_000 })
    }
  }

  @Test("Over a year each log is read once, also after the names have changed, and listings stay short")
  func cursor() throws {
    let (policy, hour) = (try CachePolicy(flag: "c:late=2d"), Int64(3_600_000))
    var (cursor, logs, reads) = (LogCursor(), [StoredObject](), [Bytes: Int64]())
    var longLists = 0
    for step in Int64(1)...(365 * 4) {
      let now = step * 6 * hour
      let name = (step < 1_400 ? "2027-" : "1234/2027-") + "\(100_000 + step)"
      logs.append(StoredObject(key: Bytes(name), sizeBytes: 1, modifiedAtMilliseconds: now))
      cursor.begin(policy, at: now)
      let page = logs.filter { $0.key > cursor.settled ?? "" }.sorted { $0.key < $1.key }
      if page.count > 16, step < 1_400 { longLists += 1 }
      for log in cursor.unread(among: page) {
        #expect(reads.updateValue(now - log.modifiedAtMilliseconds, forKey: log.key) == nil)
        cursor.noteRead([log], newestRecord: log.modifiedAtMilliseconds)
      }
      #expect(cursor.isCurrent(policy, at: now))
    }
    #expect(reads.count == logs.count && longLists == 0)
    #expect(!cursor.isCurrent(policy, at: (365 * 24 + 49) * hour))
  }
}

import AdapterCore
import Primitives
import References
import SidecarCore
import TestSupport
import Testing

/// What calls of the remote execution API tell about a cache.
@Suite struct RemoteCacheTests {
  private func hash(_ digit: Character) -> String { String(repeating: digit, count: 64) }

  private func digest(_ digit: Character, size: Int64 = 5) -> BazelDigest {
    BazelDigest(hash: Bytes(hash(digit)), sizeBytes: size)
  }

  private func use(_ digit: Character, size: Int64 = 5, _ report: BlobUse.Report) -> BlobUse {
    BlobUse(key: Bytes("cas/" + hash(digit)), sizeBytes: size, report: report)
  }

  @Test("Blobs that are asked for and not missing are present")
  func findMissing() throws {
    let request = ProtobufMessage {
      $0.text(1, "main")
      for digit in "abc" { $0.digest(2, hash(digit)) }
      $0.digest(2, hash("d"), size: 0)
      $0.number(3, 1)
    }
    let answer = ProtobufMessage { $0.digest(2, hash("b")) }
    let news = try RemoteCacheNews(.findMissingBlobs, request: request.bytes, answer: answer.bytes)
    #expect(news == RemoteCacheNews(present: [digest("a"), digest("c")]))
    #expect(throws: DecodingFailure.self) {
      try RemoteCacheNews(.findMissingBlobs, request: Array(request.bytes.dropLast()), answer: answer.bytes)
    }
  }

  @Test("The answer to a batch names the stored blobs")
  func batch() throws {
    let answer = ProtobufMessage {
      $0.message(1) {
        $0.digest(1, hash("a"))
        $0.message(2) { $0.number(1, 0) }
      }
      $0.message(1) { $0.digest(1, hash("b")) }
      $0.message(1) {
        $0.digest(1, hash("c"))
        $0.message(2) { $0.number(1, 8) }
      }
    }
    let news = try RemoteCacheNews(.batchUpdateBlobs, request: [], answer: answer.bytes)
    #expect(news == RemoteCacheNews(stored: [digest("a"), digest("b")]))
  }

  @Test(
    "The name of an upload tells the blob",
    arguments: [
      ("uploads/u/blobs/HASH/5", true), ("a/b/uploads/u/blobs/HASH/5/out/file.o", true),
      ("uploads/u/blobs/blake3/HASH/5", true), ("uploads/u/compressed-blobs/zstd/HASH/5", true),
      ("uploads/u/compressed-blobs/zstd/blake3/HASH/5/x", true), ("uploads/u/blobs/HASH/0", false),
      ("uploads/u/blobs/HASH", false), ("uploads/u/other/HASH/5", false), ("blobs/HASH/5", false), ("uploads", false),
      ("uploads/u/blobs/HASH/many", false),
    ])
  func upload(_ name: String, _ isBlob: Bool) throws {
    let message = ProtobufMessage {
      $0.text(1, name.replacing("HASH", with: hash("a")))
      $0.add(10, [UInt8](repeating: 7, count: 10_000))
    }
    // Only the beginning is read.
    let beginning = Array(message.bytes.prefix(BlobResource.maxNameBytes))
    let news = try RemoteCacheNews(.write, request: beginning, answer: [])
    #expect(news.stored == (isBlob ? [digest("a")] : []))
  }

  @Test("An action refers to its outputs, and a tree among them is read once")
  func action() throws {
    let result = ProtobufMessage {
      $0.file(2, "out", hash("b"))
      $0.message(3) { $0.digest(3, hash("c")) }
    }.bytes
    let request = ProtobufMessage {
      $0.text(1, "main")
      $0.digest(2, hash("a"))
      $0.add(3, result)
    }.bytes
    let news = try RemoteCacheNews(.getActionResult, request: request, answer: result)
    #expect(try RemoteCacheNews(.updateActionResult, request: request, answer: []) == news, "an empty answer")
    var reader = RemoteCacheReader()
    let found = try reader.read(news, at: 0)
    let refs = [Bytes("cas/" + hash("b")), Bytes("cas/" + hash("c"))]
    let size = Int64(result.count)
    #expect(
      found.uses.first
        == BlobUse(key: Bytes("main/ac/" + hash("a")), sizeBytes: size, refs: refs, report: .registration))
    #expect(found.uses.dropFirst() == [use("c", .hit), use("b", .hit)])
    let tree = RemoteCacheReader.Listing(kind: .tree, digest: digest("c"), instance: "main")
    #expect(found.listings == [tree])
    let again = try reader.read(news, at: 1).listings
    let later = try reader.read(news, at: 3_600_000).listings
    #expect(again == [] && later == [tree], "after a while it is read again")

    let contents = ProtobufMessage { $0.message(1) { $0.file(1, "inner", hash("d")) } }.bytes
    let inside = try reader.read(contents, of: tree, at: 1)
    let entry = BlobUse(
      key: Bytes("cas/" + hash("c")), sizeBytes: 5, refs: [Bytes("cas/" + hash("d"))], report: .registration)
    #expect(inside.uses == [entry, use("d", .hit)])
    let blob = try reader.read(news, resultBlob: digest("e", size: 9), at: 1)
    #expect(blob.uses.first == BlobUse(key: Bytes("cas/" + hash("e")), sizeBytes: 9, refs: refs, report: .registration))
  }

  @Test("A directory with thousands of files refers to all of them")
  func manyFiles() throws {
    let count = 5_000
    let tree = ProtobufMessage {
      $0.message(1) { root in
        for number in 0..<count {
          let digits = String(number, radix: 16)
          root.file(1, "f", String(repeating: "0", count: 64 - digits.count) + digits)
        }
      }
    }
    var reader = RemoteCacheReader()
    let listing = RemoteCacheReader.Listing(kind: .tree, digest: digest("c"), instance: "")
    let uses = try reader.read(tree.bytes, of: listing, at: 0).uses
    let registrations = uses.filter { $0.report == .registration }
    let entry = try #require(registrations.last)
    #expect(entry.key == Bytes("cas/" + hash("c")))
    #expect(entry.refs == registrations.dropLast().map(\.key))
    #expect(registrations.dropLast().flatMap { $0.refs ?? [] }.count == count)
    #expect(uses.count == registrations.count + count)
  }

  @Test("A request for a blob names it, and its bytes are found in the answer")
  func reading() throws {
    let request = BlobResource.readRequest(digest("a"), instance: "main")
    #expect(request == ProtobufMessage { $0.text(1, "main/blobs/\(hash("a"))/5") }.bytes)
    #expect(
      Array(try BlobResource.data(inAnswer: ProtobufMessage { $0.text(10, "bytes") }.bytes)) == Array("bytes".utf8))
  }
}

/// Uses that wait for the sidecar.
@Suite struct BlobUseQueueTests {
  private func use(_ key: String, size: Int64 = 1, refs: [Bytes]? = nil, _ report: BlobUse.Report = .hit) -> BlobUse {
    BlobUse(key: Bytes(key), sizeBytes: size, refs: refs, report: report)
  }

  private func next(_ queue: inout BlobUseQueue, at now: Int64) throws -> BlobUseQueue.Batch {
    let batch = queue.next(at: now)
    return try #require(batch)
  }

  private func text(_ batch: BlobUseQueue.Batch?) -> String { String(decoding: batch?.body ?? [], as: UTF8.self) }

  @Test("Each entry is reported once, registrations first, and a known size is left out")
  func batches() throws {
    var queue = BlobUseQueue()
    for key in ["a", "b", "a"] { queue.add(use(key), at: 0) }
    queue.add(use("c", refs: ["a"], .registration), at: 0)
    let registrations = try next(&queue, at: 1)
    #expect(text(registrations) == "{\"key\":\"c\",\"size\":1,\"refs\":[\"a\"]}\n")
    #expect(registrations.report == .registration)
    let hits = try next(&queue, at: 1)
    #expect(text(hits) == "{\"key\":\"a\",\"size\":1}\n{\"key\":\"b\",\"size\":1}\n")
    queue.reported(registrations, at: 1)
    queue.reported(hits, at: 1)
    #expect(queue.reportedCount == 3 && queue.waitingCount == 0)

    for size: Int64 in [1, 2] { queue.add(use("b", size: size), at: 3) }
    queue.add(use("a"), at: 3)
    let plain = text(queue.next(at: 3))
    #expect(plain == "{\"key\":\"b\",\"size\":2}\n{\"key\":\"a\"}\n")
    queue.add(use("a"), at: 3_600_000)
    let full = text(queue.next(at: 3_600_000))
    #expect(full == "{\"key\":\"a\",\"size\":1}\n", "what was told long ago is told again")
  }

  @Test("What the sidecar did not take waits again in its old place")
  func failure() throws {
    var queue = BlobUseQueue()
    for key in ["a", "b"] { queue.add(use(key), at: 0) }
    let batch = try next(&queue, at: 1)
    for key in ["c", "a"] { queue.add(use(key, size: 7), at: 2) }
    queue.failed(batch, at: 3)
    #expect(queue.waitingCount == 3)
    let again = try next(&queue, at: 4)
    #expect(text(again).split(separator: "\n").count == 3)
    #expect(text(again).contains("{\"key\":\"a\",\"size\":7}"), "the later size counts")
    #expect(text(again).contains("{\"key\":\"b\",\"size\":1}"))
  }

  @Test("Every read is a line, and the sizes follow on request")
  func reads() throws {
    var queue = BlobUseQueue()
    for key in ["a", "b", "a"] { queue.add(use(key, size: 5, .read), at: 0) }
    let batch = try next(&queue, at: 1)
    queue.add(use("b", size: 5, .read), at: 1)
    queue.failed(batch, at: 2)
    let again = try next(&queue, at: 2)
    #expect(text(again).split(separator: "\n").sorted() == ["a", "a", "b", "b"].map { "{\"key\":\"\($0)\"}" })
    #expect(String(decoding: batch.adoptions, as: UTF8.self).hasPrefix("{\"key\":\"a\",\"size\":5,\"idle\":0}\n"))
  }

  @Test("No request has more lines than the sidecar takes")
  func manyReads() throws {
    var queue = BlobUseQueue()
    for key in ["a", "b", "c"] { for _ in 0..<Limits.maxBatchHitLines { queue.add(use(key, .read), at: 0) } }
    while let batch = queue.next(at: 1) { #expect(batch.body.count { $0 == 10 } <= Limits.maxBatchHitLines) }
  }

  @Test("A removed blob is only deleted, unless it was stored or used again")
  func removals() throws {
    var queue = BlobUseQueue()
    queue.add(use("gone", .registration), at: 0)
    let undelivered = try next(&queue, at: 0)
    for (key, report) in [("gone", .read), ("gone", .removal), ("back", .removal), ("back", .read)]
      as [(String, BlobUse.Report)]
    {
      queue.add(use(key, report), at: 1)
    }
    queue.failed(undelivered, at: 2)
    let batches = [try next(&queue, at: 3), try next(&queue, at: 3)]
    #expect(batches.map(\.report) == [.read, .removal] && batches.map(\.key) == ["back", "gone"])
    #expect(queue.waitingCount == 0 && queue.lostCount == 0)
  }

  @Test("The oldest uses are given up beyond the limits, and counted")
  func limits() throws {
    var limits = BlobUseQueue.Limits()
    limits.waitingUses = 3
    limits.waitingMilliseconds = 1_000
    var queue = BlobUseQueue(limits: limits)
    queue.add(use("kept", .registration), at: 0)
    for key in ["a", "b", "c", "d"] { queue.add(use(key), at: 0) }
    #expect(queue.waitingCount == 3 && queue.lostCount == 2)
    let (first, second) = (text(queue.next(at: 1)), text(queue.next(at: 1)))
    #expect(first.contains("kept"), "hits are given up first")
    #expect(second == "{\"key\":\"c\",\"size\":1}\n{\"key\":\"d\",\"size\":1}\n")
    queue.add(use("old"), at: 10)
    let late = queue.next(at: 2_000)
    #expect(late.map(\.count) == nil && queue.lostCount == 3)
    queue.add(use(String(repeating: "k", count: 2_000)), at: 3_000)
    #expect(queue.waitingCount == 0 && queue.lostCount == 4, "no entry has such a key")
  }
}

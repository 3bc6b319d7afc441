import AdapterCore
import Primitives
import References
import SidecarCore
import TestSupport
import Testing

/// What downloads, chunks and remote executions tell about a cache.
@Suite struct RemoteUseTests {
  private func hash(_ digit: Character) -> String { String(repeating: digit, count: 64) }
  private func digest(_ digit: Character) -> BazelDigest { BazelDigest(hash: Bytes(hash(digit)), sizeBytes: 5) }

  @Test(
    "The name of a download tells the blob",
    arguments: [
      ("blobs/HASH/5", true), ("a/b/blobs/HASH/5", true), ("blobs/blake3/HASH/5", true),
      ("main/compressed-blobs/zstd/blake3/HASH/5", true), ("blobs/HASH/0", false), ("blobs", false),
      ("main/logstreams/HASH/5", false), ("", false),
    ])
  func download(_ name: String, _ isBlob: Bool) throws {
    let request = ProtobufMessage { $0.text(1, name.replacing("HASH", with: hash("a"))) }
    #expect(try RemoteCacheNews(.read, request: request.bytes, answer: []).present == (isBlob ? [digest("a")] : []))
  }

  @Test("Splitting and splicing use what was there, and store the rest")
  func chunks() throws {
    let request = ProtobufMessage { $0.digest(2, hash("a")) }.bytes
    let answer = ProtobufMessage { for digit in "bc" { $0.digest(1, hash(digit)) } }.bytes
    let chunks = [digest("b"), digest("c")]
    let split = try RemoteCacheNews(.splitBlob, request: request, answer: answer)
    #expect(split == RemoteCacheNews(present: [digest("a")], stored: chunks))
    let parts = ProtobufMessage { for digit in "bc" { $0.digest(3, hash(digit)) } }.bytes
    let splice = try RemoteCacheNews(.spliceBlob, request: request + parts, answer: [])
    #expect(splice == RemoteCacheNews(present: chunks, stored: [digest("a")]))
  }

  // MARK: Batches

  private func skimmed(_ bytes: [UInt8], _ random: inout SeededGenerator) -> [UInt8]? {
    var (skimmer, rest) = (BatchReadSkimmer(), bytes[...])
    while !rest.isEmpty {
      let count = Int.random(in: 1...40, using: &random)
      skimmer.take(rest.prefix(count))
      rest = rest.dropFirst(count)
    }
    return skimmer.message
  }

  @Test("A batch that is read in any pieces tells which blobs were found, and none of their contents are kept")
  func batches() throws {
    var random = SeededGenerator(seed: 43)
    var refused = 0
    for _ in 0..<1_000 {
      let blobs = "abcd".map {
        (digit: $0, isFound: Bool.random(using: &random), size: Int.random(in: 0...400, using: &random))
      }
      var answer = ProtobufMessage { answer in
        for blob in blobs {
          answer.message(1) {
            $0.digest(1, hash(blob.digit))
            $0.add(2, [UInt8](repeating: 0xff, count: blob.size))
            $0.message(3) { if !blob.isFound { $0.number(1, 5) } }
            $0.number(4, 1)
          }
        }
      }.bytes
      let message = try #require(skimmed(answer, &random))
      #expect(!message.contains(0xff))
      let news = try RemoteCacheNews(.batchReadBlobs, request: [], answer: message)
      #expect(news == RemoteCacheNews(present: blobs.filter(\.isFound).map { digest($0.digit) }))
      #expect(skimmed(Array(answer.dropLast()), &random) == nil)
      for _ in 0..<20 { answer[Int.random(in: answer.indices, using: &random)] = .random(in: 0...255, using: &random) }
      if let damaged = skimmed(answer, &random) { #expect(damaged.count <= answer.count) } else { refused += 1 }
    }
    #expect(refused > 50)
  }

  // MARK: Executions

  /// A request for the action `a` with BLAKE3.
  private var request: [UInt8] {
    ProtobufMessage {
      $0.text(1, "main")
      $0.digest(6, hash("a"))
      $0.number(9, 9)
    }.bytes
  }

  /// An operation whose result has the file `b` and the tree `c`. It still runs if there is no exit code.
  private func operation(_ name: String, exitCode: UInt64? = nil, status: UInt64 = 0) -> [UInt8] {
    ProtobufMessage { operation in
      operation.text(1, name)
      guard let exitCode else { return }
      let response = ProtobufMessage { response in
        response.message(1) {
          $0.file(2, "out", hash("b"))
          $0.tree("folder", hash("c"))
          $0.number(4, exitCode)
        }
        response.message(3) { $0.number(1, status) }
      }
      operation.number(3, 1)
      operation.message(5) { $0.add(2, response.bytes) }
    }.bytes
  }

  private func findings(
    _ call: RemoteCacheCall, _ answer: [UInt8], _ known: inout KnownExecutions
  ) throws -> RemoteCacheReader.Findings {
    var news = try RemoteCacheNews(call, request: call == .execute ? request : [], answer: answer)
    known.complete(&news)
    var reader = RemoteCacheReader()
    return try reader.read(news, at: 0)
  }

  @Test("The result of an execution belongs to its action, also if it comes in another call")
  func execution() throws {
    var known = KnownExecutions()
    let direct = try findings(.execute, operation("1", exitCode: 0), &known)
    #expect(
      direct.uses.map(\.key) == ["main/ac/" + hash("a"), "cas/" + hash("c"), "cas/" + hash("b")].map { Bytes($0) })
    let tree = RemoteCacheReader.Listing(
      kind: .tree, digest: digest("c"), instance: "main", function: DigestFunction(9))
    #expect(direct.listings == [tree])
    #expect(try findings(.execute, operation("2"), &known).uses == [])
    #expect(try findings(.waitExecution, operation("2", exitCode: 0), &known) == direct)
  }

  @Test("A failed or unknown execution uses its outputs, and leaves the action's entry alone")
  func unstored() throws {
    var known = KnownExecutions()
    for (call, answer) in [
      (RemoteCacheCall.execute, operation("1", exitCode: 1)), (.execute, operation("2", exitCode: 0, status: 4)),
      (.waitExecution, operation("3", exitCode: 0)),
    ] {
      let found = try findings(call, answer, &known)
      #expect(found.uses.map(\.key) == [Bytes("cas/" + hash("c")), Bytes("cas/" + hash("b"))])
      #expect(found.listings.map(\.instance) == ["main"])
    }
  }

  @Test(
    "Only the newer digest functions are part of a blob's name",
    arguments: [(0, ""), (1, ""), (7, ""), (8, "sha256tree/"), (9, "blake3/"), (10, "gitsha1/")] as [(UInt64, String)])
  func functions(number: UInt64, part: String) throws {
    for (call, field) in [(RemoteCacheCall.getActionResult, 6), (.updateActionResult, 5)] {
      let request = ProtobufMessage {
        $0.digest(2, hash("a"))
        $0.number(field, number)
      }
      let function = try #require(try RemoteCacheNews(call, request: request.bytes, answer: []).action?.function)
      let read = BlobResource.readRequest(digest("c"), instance: "", function: function)
      #expect(read == ProtobufMessage { $0.text(1, "blobs/\(part)\(hash("c"))/5") }.bytes)
    }
  }
}

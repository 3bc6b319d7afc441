import Primitives
import References
import SidecarCore
import TestSupport
import Testing

@Suite struct BazelReferencesTests {
  private func hash(_ digit: Character, _ count: Int = 64) -> String { String(repeating: digit, count: count) }

  private func digest(_ digit: Character, _ count: Int = 64, size: Int64 = 5) -> BazelDigest {
    BazelDigest(hash: Bytes(hash(digit, count)), sizeBytes: size)
  }

  /// With every field of the API that a client may write.
  private var action: [UInt8] {
    ProtobufMessage {
      $0.file(2, "bazel-out/a.o", hash("a"))
      $0.message(2) { file in
        file.text(1, "bazel-out/inline.txt")
        file.digest(2, hash("b"), size: 7)
        file.text(5, "content")
      }
      $0.message(3) { folder in
        folder.text(1, "bazel-out/tree")
        folder.digest(3, hash("c"))
        folder.number(4, 1)
        folder.digest(5, hash("d"))
      }
      $0.number(4, 0)
      $0.text(5, "raw")
      $0.digest(6, hash("e"))
      $0.digest(8, hash("f"))
      $0.message(9) { $0.text(1, "worker") }
      $0.message(12) { link in
        link.text(1, "link")
        link.text(2, "target")
      }
    }.bytes
  }

  @Test("An action's result refers to its files, its trees, and what it has printed")
  func actionResult() throws {
    let found = try BazelReferences.of(actionResult: action)
    #expect(found.files == [digest("a"), digest("b", size: 7), digest("e"), digest("f")])
    #expect(found.trees == [digest("c")])
    #expect(found.directories == [digest("d")])
  }

  @Test("A tree refers to the files of all its directories, and a directory to its subdirectories too")
  func trees() throws {
    func fill(_ directory: inout ProtobufMessage, _ file: Character) {
      directory.file(1, "file", hash(file))
      directory.message(2) { node in
        node.text(1, "sub")
        node.digest(2, hash("9"))
      }
    }
    let tree = ProtobufMessage {
      $0.message(1) { fill(&$0, "1") }
      $0.message(2) { fill(&$0, "2") }
      $0.message(2) { fill(&$0, "3") }
    }
    #expect(
      try BazelReferences.of(tree: tree.bytes) == BazelReferences(files: [digest("1"), digest("2"), digest("3")]))
    let directory = ProtobufMessage { fill(&$0, "4") }
    #expect(
      try BazelReferences.of(directory: directory.bytes)
        == BazelReferences(files: [digest("4")], directories: [digest("9")]))
  }

  @Test("Blobs without bytes are left out, because no client asks for them")
  func emptyBlobs() throws {
    let result = ProtobufMessage {
      $0.file(2, "stamp", hash("e"), size: 0)
      $0.message(2) { $0.text(1, "without digest") }
      $0.message(6) { _ in }
    }
    #expect(try BazelReferences.of(actionResult: result.bytes) == BazelReferences())
    #expect(try BazelReferences.of(actionResult: []) == BazelReferences())
  }

  @Test("Hashes of every digest function are read", arguments: [32, 40, 64, 66, 96, 128])
  func digestFunctions(length: Int) throws {
    let result = ProtobufMessage { $0.file(2, "file", hash("a", length)) }
    #expect(try BazelReferences.of(actionResult: result.bytes).files == [digest("a", length)])
  }

  @Test("What is not a hash is refused by name", arguments: ["../../etc/passwd", "ABCDEF", "", "abc"])
  func wrongHashes(hash: String) {
    let result = ProtobufMessage { $0.file(2, "file", hash) }
    let error = #expect(throws: DecodingFailure.self) { try BazelReferences.of(actionResult: result.bytes) }
    #expect(error?.description.contains("not 32 to 128 hexadecimal digits") == true)
  }

  @Test("Unknown fields of every type are skipped, groups too")
  func unknownFields() throws {
    let result = ProtobufMessage {
      $0.raw([0x99, 0x06, 1, 2, 3, 4, 5, 6, 7, 8])  // a fixed64
      $0.raw([0x7d, 1, 2, 3, 4])  // a fixed32
      $0.raw([0x7b])  // the start of a group with a field that would be an output file
      $0.file(2, "file", "no digest")
      $0.raw([0x7c])
      $0.file(2, "file", hash("a"))
    }
    #expect(try BazelReferences.of(actionResult: result.bytes).files == [digest("a")])
  }

  @Test("A sequence that is not in one piece is read like an array")
  func pieces() throws {
    let pieces = AnySequence(action.lazy.map { $0 })
    #expect(try BazelReferences.of(actionResult: pieces) == BazelReferences.of(actionResult: action))
  }

  @Test("Every truncated message is refused, or ends between two fields")
  func truncation() throws {
    let whole = try BazelReferences.of(actionResult: action)
    for count in action.indices {
      guard let part = try? BazelReferences.of(actionResult: action[..<count]) else { continue }
      #expect(whole.files.starts(with: part.files))
    }
    #expect(throws: DecodingFailure.self) { try BazelReferences.of(actionResult: action.dropLast()) }
  }

  @Test("Changed and random bytes give valid digests or an error")
  func randomBytes() {
    var random = SeededGenerator(seed: 20)
    let seeds = [action, ProtobufMessage { $0.add(1, action) }.bytes, []]
    var (valid, refused) = (0, 0)
    for round in 0..<30_000 {
      var bytes = seeds[round % seeds.count]
      if bytes.isEmpty {
        bytes = (0..<Int.random(in: 1...60, using: &random)).map { _ in .random(in: 0...255, using: &random) }
      }
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
      }
      do throws(DecodingFailure) {
        let found =
          switch round / 3 % 3 {
          case 0: try BazelReferences.of(actionResult: bytes)
          case 1: try BazelReferences.of(tree: bytes)
          default: try BazelReferences.of(directory: bytes)
          }
        valid += 1
        for digest in found.files + found.trees + found.directories {
          #expect(digest.sizeBytes > 0 && BazelDigest.isHash(digest.hash.array))
        }
      } catch {
        refused += 1
      }
    }
    #expect(valid > 1_000 && refused > 1_000)
  }
}

@Suite struct BazelKeyTests {
  private let hash = String(repeating: "0a", count: 32)

  @Test("The key of an action leads to its blobs, below every folder", arguments: ["", "NAME/", "a/b/", "ac/"])
  func blobs(folder: String) throws {
    let key = try #require(BazelKey(Bytes(folder + "ac/" + hash)))
    #expect(key.folder == Bytes(folder))
    let blob = BazelDigest(hash: Bytes(String(repeating: "f", count: 40)), sizeBytes: 1)
    #expect(key.blob(blob) == Bytes(folder + "cas/") + blob.hash)
  }

  @Test(
    "Other keys are not actions",
    arguments: ["cas/HASH", "HASH", "mac/HASH", "ac/HASH/x", "ac/HASH.refs-2", "ac/", "ac", "", "AC/HASH", "ac/x/HASH"])
  func otherKeys(key: String) { #expect(BazelKey(Bytes(key.replacing("HASH", with: hash))) == nil) }
}

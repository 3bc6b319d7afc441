import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import Testing

@Suite("A server's list of blobs")
struct BlobListReaderTests {
  private static let elements = [
    #""a\"}\\""#, #"{"key":"{ü]","size":7,"written":1.5,"more":{"x":["}"]}}"#,
    #"{"key":"c","size":null,"written":"1970-01-01T01:00:02.000000001+01:00"}"#,
  ]

  private func read(_ bytes: [UInt8], partBytes: Int = .max / 2) -> (blobs: [BlobListReader.Blob], problem: String?) {
    var reader = BlobListReader(
      cache: "c", needsCache: false, .init(wallMilliseconds: 1_800_000_000_000, hasEntries: false))
    var blobs: [BlobListReader.Blob] = []
    do {
      for part in bytes.parts(of: partBytes) { try reader.take(Array(part), into: &blobs) }
      try reader.finish()
      return (blobs, (reader.unusableElements ?? reader.remarks.first)?.reason)
    } catch {
      return (blobs, error.reason)
    }
  }

  @Test("An array and lines give the same blobs, wherever the answer is cut into parts")
  func forms() {
    let array = "[\n \(Self.elements.joined(separator: ",\n "))\n]\n"
    for text in [array, "\u{feff}" + array, Self.elements.joined(separator: "\r\n")] {
      for size in 1...text.utf8.count {
        let (blobs, problem) = read(Array(text.utf8), partBytes: size)
        #expect(problem == nil)
        #expect(blobs.map(\.key.text) == [#"a"}\"#, "{ü]", "c"])
        #expect(blobs.map(\.sizeBytes) == [0, 7, 0])
        #expect(blobs.map(\.writtenMilliseconds) == [nil, 1_500, 2_000])
      }
    }
  }

  @Test("An empty store may be written in three ways", arguments: ["", "[ ]\n", "null\n"])
  func empty(text: String) { #expect(read(Array(text.utf8)) == ([], nil)) }

  @Test(
    "An element of a list that cannot be used costs only itself",
    arguments: [#""""#, #"{"Key":"k"}"#, "-1.5", "true", #""\ud800""#])
  func flaws(element: String) {
    let (blobs, problem) = read(Array(#"["a",\#(element),{"key":"z","written":1e300}]"#.utf8))
    #expect(blobs.map(\.key) == ["a", "z"])
    #expect(problem?.contains("element 2") == true)
  }

  @Test(
    "An optional field that cannot be used costs only itself, and is named",
    arguments: [
      (#""size":-1"#, "size"), (#""size":1.5"#, "size"), (#""written":true"#, "cannot be read"),
      (#""written":"2026-01-02T03:04:05.500000""#, "cannot be read"), (#""written":1796407200000"#, "future"),
      (#""written":"0001-01-01T00:00:00Z""#, "1970"), (#""written":0"#, "1970"), (#""SIZE":1"#, "SIZE"),
    ])
  func omissions(field: String, words: String) {
    let (blobs, problem) = read(Array(#"[{"key":"k",\#(field)},null,"z"]"#.utf8))
    #expect(blobs.map(\.key) == ["k", "z"])
    #expect(blobs.allSatisfy { $0.sizeBytes == 0 && $0.writtenMilliseconds == nil })
    #expect(problem?.contains(words) == true)
  }

  @Test(
    "The times that frameworks write with a zone are read",
    arguments: [
      "Fri, 02 Jan 2026 03:04:05 GMT", "2026-01-02 04:04:05 +0100", "2026-01-02t03:04:05z", "2026-01-02 03:04:05+00:00",
      "2026-01-01T22:04:05.000-05:00", "2026-01-02 03:04:05 UTC",
    ])
  func times(text: String) {
    let (blobs, problem) = read(Array(#"{"key":"k","written":"\#(text)"}"#.utf8))
    #expect(blobs.map(\.writtenMilliseconds) == [1_767_323_045_000])
    #expect(problem == nil)
  }

  @Test("A damaged list has the same result in parts as in one piece")
  func damage() {
    var generator = SeededGenerator(seed: 123)
    let alphabet = Array(#"{}[]",:\ 1nu"#.utf8) + [0, 0xff]
    for _ in 0..<500 {
      var bytes = Array("[\(Self.elements.joined(separator: ","))]".utf8)
      for _ in 0..<3 {
        let byte = alphabet[Int.random(in: alphabet.indices, using: &generator)]
        bytes[Int.random(in: bytes.indices, using: &generator)] = byte
      }
      #expect(read(bytes) == read(bytes, partBytes: Int.random(in: 1...20, using: &generator)))
    }
  }
}

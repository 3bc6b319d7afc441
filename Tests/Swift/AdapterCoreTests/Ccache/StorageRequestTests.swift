import AdapterCore
import Primitives
import Testing

/// ccache's protocol, as bytes.
@Suite struct StorageRequestTests {
  private static let seeds: Range<UInt64> = 0..<2_000

  private func bytes(_ request: StorageRequest) -> [UInt8] {
    func keyed(_ code: UInt8, _ key: Bytes) -> [UInt8] { [code, UInt8(key.count)] + key.array }
    switch request {
    case .get(let key): return keyed(0, key)
    case .put(let key, let overwrites, let valueBytes):
      return keyed(1, key) + [overwrites ? 1 : 0] + withUnsafeBytes(of: valueBytes) { Array($0) }
    case .remove(let key): return keyed(2, key)
    case .stop: return [3]
    case .info: return [4]
    case .exists(let key): return keyed(5, key)
    }
  }

  private func randomRequest(_ random: inout SeededGenerator) -> StorageRequest {
    let key = Bytes(
      (0..<Int.random(in: 0...255, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) })
    return switch Int.random(in: 0..<6, using: &random) {
    case 0: .get(key)
    case 1:
      .put(key, overwrites: Bool.random(using: &random), valueBytes: UInt64.random(in: 0...(.max), using: &random))
    case 2: .remove(key)
    case 3: .stop
    case 4: .info
    default: .exists(key)
    }
  }

  @Test("Requests are read from any prefix that holds them, and no prefix is misread")
  func pieces() throws {
    for seed in Self.seeds {
      var random = SeededGenerator(seed: seed)
      let request = randomRequest(&random)
      let encoded = bytes(request)
      #expect(encoded.count <= StorageRequest.maxBytes)
      for count in encoded.indices {
        let early = try Array(encoded.prefix(count)).withUnsafeBytes { try StorageRequest.read($0) }
        #expect(early == nil, "seed \(seed), \(count) bytes")
      }
      let (read, count) = try #require(
        try (encoded + [7, 7, 7]).withUnsafeBytes { try StorageRequest.read($0) }, "seed \(seed)")
      #expect(read == request && count == encoded.count, "seed \(seed)")
    }
  }

  @Test("Any bytes are a request, the beginning of one, or an unknown code")
  func garbage() {
    var outcomes = (requests: 0, beginnings: 0, unknown: 0)
    for seed in Self.seeds {
      var random = SeededGenerator(seed: seed)
      let garbage = (0..<Int.random(in: 1...400, using: &random)).map { _ in
        UInt8.random(in: 0...(Bool.random(using: &random) ? 8 : 255), using: &random)
      }
      garbage.withUnsafeBytes { bytes in
        do throws(StorageRequest.UnknownCode) {
          if let (_, count) = try StorageRequest.read(bytes) {
            #expect((1...min(bytes.count, StorageRequest.maxBytes)).contains(count), "seed \(seed)")
            outcomes.requests += 1
          } else {
            #expect(bytes.count < StorageRequest.maxBytes, "seed \(seed)")
            outcomes.beginnings += 1
          }
        } catch {
          #expect(error.code == garbage[0] && error.code > 5, "seed \(seed)")
          outcomes.unknown += 1
        }
      }
    }
    #expect(outcomes.requests > 0 && outcomes.beginnings > 0 && outcomes.unknown > 0, "\(outcomes)")
  }

  @Test("Long texts are cut between characters, and only as many are sent as the protocol can count")
  func texts() {
    let long = String(repeating: "ä", count: 200)
    let failure = StorageReply.failure(long)
    #expect(failure.prefix(2) == [2, 254] && failure.count == 256)
    #expect(String(validating: failure[2...], as: UTF8.self) == String(repeating: "ä", count: 127))
    let info = StorageReply.info(identity: "me", diagnostics: Array(repeating: "x", count: 300))
    #expect(info.prefix(6) == [2, UInt8(ascii: "m"), UInt8(ascii: "e"), 255, 1, UInt8(ascii: "x")])
    #expect(info.count == 4 + 2 * 255)
  }

  @Test("Blobs are named as by ccache's own HTTP storage")
  func names() {
    #expect(BlobName.of([0xa0, 0x33, 0xa3, 0x0f]) == "a0/33a30f")
    #expect(BlobName.of([1]) == nil)
    #expect(BlobName.of(Bytes(repeatElement(1, count: 129))) == nil)
    #expect(BlobName.of(Bytes(repeatElement(1, count: 128)))?.utf8.count == 257)
  }
}

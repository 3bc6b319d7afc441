import PeerProtocol
import Primitives
import Raft
import ShortForm
import Testing

/// For any input the decoder returns a frame, asks for more bytes, or throws an error.
@Suite struct FrameFuzzTests {
  /// Reads to the end or to the first error.
  /// - Returns: whether there was an error.
  private func read(_ bytes: [UInt8], _ random: inout RandomFrames) -> Bool {
    var reader = FrameReader()
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = random.below(rest.count) + 1
      reader.append(rest.prefix(count))
      rest = rest.dropFirst(count)
      do throws(PeerProtocolError) {
        while try reader.next() != nil {}
      } catch {
        return true
      }
    }
    return false
  }

  /// Decodes a frame without its checksum, which would reject most inputs before they reach the decoder.
  private func decode(_ type: UInt8, _ payload: [UInt8]) -> PeerFrame? {
    try? PeerFrame(type: type, payload: payload[...])
  }

  private func encode(_ frame: PeerFrame) throws -> (type: UInt8, payload: [UInt8]) {
    let bytes = try frame.encoded().bytes
    return (bytes[4], Array(bytes[5..<bytes.count - 4]))
  }

  @Test("Random payloads of every type decode to their values", .long)
  func randomPayloads() throws {
    var random = RandomFrames(seed: 1)
    var types: Set<UInt8> = []
    for _ in 0..<3_000 {
      let frame = random.frame()
      let (type, payload) = try encode(frame)
      #expect(decode(type, payload) == frame)
      types.insert(type)
    }
    #expect(types == Set(PeerFrameType.allCases.map(\.rawValue)))
  }

  @Test("Random bytes are an error, or a frame of their type that is the same when it is sent on", .long)
  func randomBytes() throws {
    var random = RandomFrames(seed: 1)
    for type in PeerFrameType.allCases {
      for _ in 0..<3_000 {
        let bytes = random.bytes()
        let frame = decode(type.rawValue, bytes)
        let token: UInt64? = bytes.count == 8 ? bytes.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) } : nil
        if type == .ping { #expect(frame == token.map(PeerFrame.ping)) }
        if type == .pong { #expect(frame == token.map(PeerFrame.pong)) }
        if type == .description { #expect(frame == PeerFrame.description(bytes)) }
        guard let frame else { continue }
        let sent = try encode(frame)
        #expect(sent.type == type.rawValue)
        #expect(decode(sent.type, sent.payload) == frame)
      }
    }
    for type in UInt8.min...UInt8.max where PeerFrameType(rawValue: type) == nil {
      #expect(decode(type, []) == nil)
    }
  }

  @Test("Truncated payloads are errors, except where the rest of the payload is the value")
  func truncations() throws {
    let open: Set<PeerFrameType> = [.description, .snapshotOffer, .snapshotChunk]
    for seed in 0..<400 as Range<UInt64> {
      var random = RandomFrames(seed: seed)
      let bytes = try random.frame().encoded().bytes
      let type = try #require(PeerFrameType(rawValue: bytes[4]))
      let payload = Array(bytes[5..<bytes.count - 4])
      guard !payload.isEmpty else { continue }
      let cut = decode(type.rawValue, Array(payload.prefix(random.below(payload.count))))
      if !open.contains(type) { #expect(cut == nil, "seed \(seed)") }
    }
  }

  @Test("Every flipped bit in a stream is noticed")
  func bitFlips() throws {
    for seed in 0..<1_000 as Range<UInt64> {
      var random = RandomFrames(seed: seed)
      let frame = random.frame()
      var bytes = try frame.encoded().bytes
      bytes[random.below(bytes.count)] ^= 1 << UInt8(random.below(8))
      var reader = FrameReader()
      reader.append(bytes)
      // A flip in the length may make the reader wait for more bytes; then it has not returned a frame either.
      #expect((try? reader.next()) == nil, "seed \(seed)")
    }
  }

  @Test("Damaged payloads with a valid checksum do not crash the decoder")
  func maliciousPayloads() throws {
    for seed in 0..<4_000 as Range<UInt64> {
      var random = RandomFrames(seed: seed)
      let bytes = try random.frame().encoded().bytes
      var payload = Array(bytes[5..<bytes.count - 4])
      guard !payload.isEmpty else { continue }
      for _ in 0...random.below(4) {
        payload[random.below(payload.count)] = UInt8.random(in: 0...255, using: &random.random)
      }
      _ = decode(bytes[4], payload)
    }
  }

  @Test("Noise between frames ends the stream with an error")
  func noise() throws {
    for seed in 0..<300 as Range<UInt64> {
      var random = RandomFrames(seed: seed)
      let stream = try random.frame().encoded().bytes
      // 0xff as the last byte of the length exceeds the limit.
      let noise = random.bytes().prefix(3) + [UInt8](repeating: 0xff, count: 8)
      #expect(read(stream + noise, &random), "seed \(seed)")
    }
  }

  @Test("Forged counts and lengths are errors at once")
  func forgedCounts() {
    func varint(_ value: UInt64) -> [UInt8] {
      var writer = ByteWriter()
      writer.writeVarint(value)
      return writer.bytes
    }
    let message: [UInt8] = [3] + [UInt8](repeating: 0, count: 16) + [1]
    for count in [1, 1_000, UInt64(Limits.maxPeerMessageEntries) + 1, .max] {
      // Previous index, previous term, commit, count of entries, then nothing.
      #expect(decode(PeerFrameType.raft.rawValue, message + [0, 0, 0] + varint(count)) == nil)
      // One entry whose payload is longer than the rest of the input.
      let table = [1, 1] + varint(count)
      let payload = message + [0, 0, 0, 1] + varint(UInt64(table.count)) + table
      #expect(decode(PeerFrameType.raft.rawValue, payload) == nil)
    }
    // The last index would overflow.
    let late = message + varint(.max) + [0, 0, 1, 2, 1, 0]
    #expect(decode(PeerFrameType.raft.rawValue, late) == nil)
    #expect(decode(PeerFrameType.raft.rawValue, message + [0, 0, 0, 1, 2, 1, 0]) != nil)
    // A membership above the size limit.
    var large = ByteWriter()
    Membership(voters: Array(1...UInt64(Limits.maxMembershipBytes / 8))).encode(into: &large)
    let mark: [UInt8] = [9] + message.dropFirst() + [1, 1] + varint(UInt64(large.count)) + large.bytes
    #expect(decode(PeerFrameType.raft.rawValue, mark) == nil)
    // More entries than allowed, all of them present.
    let many = Limits.maxPeerMessageEntries + 1
    let table = [UInt8](repeating: 0, count: many * 2)
    let crowd = message + [0, 0, 0] + varint(UInt64(many)) + varint(UInt64(table.count)) + table
    #expect(decode(PeerFrameType.raft.rawValue, crowd) == nil)
  }
}

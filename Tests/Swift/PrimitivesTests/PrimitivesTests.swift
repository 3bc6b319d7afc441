import Primitives
import Testing

/// The order of keys, which must equal etcd's.
@Suite struct BytesTests {
  @Test("Bytes are ordered unsigned and lexicographically, a prefix first")
  func order() {
    let sorted: [Bytes] = [[], [0], [0, 0], [0, 1], [1], [0x7f], [0x80], [0x80, 0], [0xff], [0xff, 0xff]]
    #expect(sorted.shuffled().sorted() == sorted)
    #expect(Bytes("ab").compare("abc") < 0)
    #expect(Bytes("b").compare("abc") > 0)
    #expect(Bytes("abc").compare("abc") == 0)
  }

  @Test("Equal bytes are equal keys of a dictionary, wherever they are stored")
  func hashing() {
    let keys: [Bytes] = [[], [0], [0, 0], "a", "ab", Bytes(String(repeating: "x", count: 100))]
    let places = Dictionary(uniqueKeysWithValues: keys.enumerated().map { ($1, $0) })
    for (place, key) in keys.enumerated() { #expect(places[Bytes(key.array.map { $0 })] == place) }
    #expect(places["abc"] == nil && places[[0, 0, 0]] == nil)
  }

  @Test("The end of a prefix is the first key after it")
  func prefixEnd() {
    #expect(Bytes("ab").prefixEnd == "ac")
    #expect(Bytes([0x61, 0xff]).prefixEnd == [0x62])
    #expect(Bytes([0xff, 0xff]).prefixEnd == nil)
    #expect(Bytes().prefixEnd == nil)
    #expect(Bytes("ab").successor == [0x61, 0x62, 0])
  }

  @Test("Unprintable bytes are escaped")
  func description() {
    #expect(Bytes([0x61, 0, 0xff, 0x5c]).description == "a\\x00\\xff\\x5c")
    #expect(Bytes([0xff]).text == nil)
    #expect(Bytes("ü").text == "ü")
  }
}

/// All formats of the project are written and read by these two types.
@Suite struct ByteCodingTests {
  @Test("Every kind of field decodes to its value")
  func roundTrip() throws {
    var writer = ByteWriter()
    let unsigned: [UInt64] = [0, 1, 127, 128, 16_383, 16_384, .max]
    let signed: [Int64] = [0, -1, 1, -64, 64, .min, .max]
    for value in unsigned { writer.writeVarint(value) }
    for value in signed { writer.writeSigned(value) }
    writer.writeFixed(0x0102_0304 as UInt32)
    writer.writeBytes("bytes")
    writer.writeText("tëxt")
    writer.writeBool(true)
    var reader = ByteReader(writer.bytes)
    for value in unsigned { #expect(try reader.readVarint() == value) }
    for value in signed { #expect(try reader.readSigned() == value) }
    #expect(try reader.readFixed(UInt32.self) == 0x0102_0304)
    #expect(try reader.readBytes() == "bytes")
    #expect(try reader.readText() == "tëxt")
    #expect(try reader.readBool())
    try reader.finish()
  }

  @Test("Errors name the offset of the damage")
  func damage() {
    func failure(_ bytes: [UInt8], _ read: (inout ByteReader) throws -> Void) -> DecodingFailure? {
      var reader = ByteReader(bytes)
      do {
        try read(&reader)
        return nil
      } catch {
        return error as? DecodingFailure
      }
    }
    #expect(failure([0x80]) { _ = try $0.readVarint() } == .truncated(offset: 1))
    #expect(
      failure(Array(repeating: 0xff, count: 10)) { _ = try $0.readVarint() }
        == .malformed(offset: 0, "a variable integer over 64 bits"))
    #expect(failure([2]) { _ = try $0.readBool() } == .malformed(offset: 0, "a boolean that is neither 0 nor 1"))
    #expect(failure([5, 1]) { _ = try $0.readBytes() } != nil)
    #expect(failure([2, 0xc3, 0x28]) { _ = try $0.readText() } == .malformed(offset: 0, "text that is not UTF-8"))
    #expect(
      failure([1, 2]) {
        _ = try $0.readByte(); try $0.finish()
      } == .trailingBytes(offset: 1))
  }

  @Test("A forged count reserves no memory")
  func forgedCount() {
    var writer = ByteWriter()
    writer.writeVarint(.max)
    var reader = ByteReader(writer.bytes)
    #expect(throws: DecodingFailure.self) { _ = try reader.readCount() }
  }

  @Test("Little memory is reserved for elements that are only announced")
  func announcedElements() {
    var (few, many): ([UInt64], [UInt64]) = ([], [])
    few.reserveCapacity(announced: 1_000)
    many.reserveCapacity(announced: 32 * 1024 * 1024)
    #expect(few.capacity >= 1_000)
    #expect(many.capacity < 100_000)
  }

  @Test("No input crashes the reader")
  func anyInput() {
    var generator = SeededGenerator(seed: 1)
    for _ in 0..<20_000 {
      var reader = ByteReader(
        (0..<Int.random(in: 0..<24, using: &generator)).map { _ in .random(in: 0...255, using: &generator) })
      do {
        while !reader.isAtEnd {
          switch Int.random(in: 0..<6, using: &generator) {
          case 0: _ = try reader.readVarint()
          case 1: _ = try reader.readSigned()
          case 2: _ = try reader.readBytes()
          case 3: _ = try reader.readText()
          case 4: _ = try reader.readFixed(UInt64.self)
          default: _ = try reader.readCount(minimumSize: 3)
          }
        }
      } catch {
        #expect(reader.offset <= reader.bytes.count)
      }
    }
  }
}

@Suite struct ChecksumTests {
  @Test("The checksum matches known values")
  func knownValues() {
    // RFC 3720, B.4, and the check value of the polynomial's catalogue entry.
    #expect(CRC32C.checksum(Array("123456789".utf8)) == 0xe306_9283)
    #expect(CRC32C.checksum([UInt8](repeating: 0, count: 32)) == 0x8a91_36aa)
    #expect(CRC32C.checksum([UInt8](repeating: 0xff, count: 32)) == 0x62a8_ab43)
    #expect(CRC32C.checksum(Array(0..<32 as Range<UInt8>)) == 0x46dd_794e)
  }

  @Test("A checksum can be computed in pieces")
  func pieces() {
    let bytes = (0..<1_000).map { UInt8(truncatingIfNeeded: $0 &* 31) }
    for cut in [0, 1, 7, 8, 9, 500, 999, 1_000] {
      #expect(CRC32C.checksum(bytes[cut...], seed: CRC32C.checksum(bytes[..<cut])) == CRC32C.checksum(bytes))
    }
  }

  @Test("The processor's instruction and the table give the same checksum")
  func implementations() {
    let bytes = (0..<100).map { UInt8(truncatingIfNeeded: $0 &* 37) }
    for start in 0..<8 {
      for end in start...100 {
        let seed = UInt32(start * end)
        let byTable = bytes[start..<end].withUnsafeBytes { CRC32C.checksumByTable($0, seed: seed) }
        #expect(CRC32C.checksum(bytes[start..<end], seed: seed) == byTable)
      }
    }
  }
}

@Suite struct DurationTextTests {
  @Test(
    "Durations are parsed and printed",
    arguments: [
      ("250ms", 250), ("10s", 10_000), ("5m", 300_000), ("1h", 3_600_000), ("7d", 604_800_000), ("1h30m", 5_400_000),
      ("0s", 0),
    ] as [(String, Int64)])
  func durations(text: String, milliseconds: Int64) {
    #expect(DurationText.milliseconds(text) == milliseconds)
    #expect(DurationText.text(milliseconds: milliseconds) == text)
  }

  @Test(
    "Durations are read as people type them",
    arguments: [("1w", "7d"), ("1.5h", "1h30m"), ("30 days", "30d"), ("2 weeks 1 day", "15d"), ("90min", "1h30m")])
  func typedDurations(typed: String, printed: String) {
    #expect(DurationText.milliseconds(typed).map(DurationText.text) == printed)
  }

  @Test(
    "Sizes are read as people type them, and printed in the same way",
    arguments: [
      ("100GB", 100_000_000_000, "100GB"), ("1.5TB", 1_500_000_000_000, "1.5TB"), ("100 gb", 100_000_000_000, "100GB"),
      ("100G", 100 << 30, "100GiB"), ("100Gi", 100 << 30, "100GiB"), ("1.5GiB", 3 << 29, "1.5GiB"),
      ("87500000000", 87_500_000_000, "87.5GB"), ("0.1KiB", 102, "102B"), ("4096", 4_096, "4KiB"),
    ] as [(String, Int64, String)])
  func typedSizes(typed: String, bytes: Int64, printed: String) {
    #expect(ByteSizeText.bytes(typed) == bytes)
    #expect(ByteSizeText.shortText(bytes: bytes) == printed)
    #expect(ByteSizeText.bytes(printed) == bytes && ByteSizeText.bytes(ByteSizeText.text(bytes: bytes)) == bytes)
  }

  @Test(
    "Text that is not a size is refused", arguments: ["", "GB", "-1GB", "1.5", "1,5GB", "1GB2", "1XB", "9999999TiB"])
  func badSizes(text: String) {
    #expect(ByteSizeText.bytes(text) == nil)
  }

  @Test(
    "Text that is not a duration is refused",
    arguments: [
      "", "7", "d", "-1s", "1M", "1.5ms", "1.h", ".5h", "1.2.3h", " 1h", "99999999999999999999s",
      "9223372036854775807d", "٣s",
    ])
  func badDurations(text: String) {
    #expect(DurationText.milliseconds(text) == nil)
  }
}

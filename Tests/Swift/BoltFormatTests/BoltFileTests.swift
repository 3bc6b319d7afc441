import BoltFormat
import Primitives
import ShortForm
import Testing

/// A file in memory.
struct MemoryFile: BoltSource {
  var bytes: [UInt8]
  var byteCount: Int { bytes.count }

  func bytes(at offset: Int, count: Int) throws(BoltFailure) -> [UInt8] { Array(bytes[offset..<offset + count]) }
}

/// Buckets by name, with the entries of each, both in order.
typealias Content = [(name: String, entries: [(key: [UInt8], value: [UInt8])])]

@Suite("A bbolt database")
struct BoltFileTests {
  private static func write(_ content: Content, to writer: inout BoltWriter) -> (BoltExtent, [UInt8]) {
    var bytes = writer.takeOutput()
    for bucket in content {
      for entry in bucket.entries {
        writer.append(entry.key[...], entry.value[...])
        if writer.outputCount > 0 { bytes += writer.takeOutput() }
      }
      writer.endBucket(bucket.name)
    }
    let extent = writer.finish()
    return (extent, bytes + writer.takeOutput())
  }

  static func file(of content: Content, pageBytes: Int = BoltWriter.defaultPageBytes) -> [UInt8] {
    var measuring = BoltWriter(pageBytes: pageBytes)
    let (extent, nothing) = write(content, to: &measuring)
    #expect(nothing.isEmpty)
    var writer = BoltWriter(pageBytes: pageBytes, extent: extent)
    let (_, bytes) = write(content, to: &writer)
    #expect(bytes.count == extent.byteCount && bytes.count % pageBytes == 0)
    return bytes
  }

  static func read(_ bytes: [UInt8]) throws -> Content {
    let file = try BoltFile(MemoryFile(bytes: bytes))
    var content: Content = []
    var buckets = BoltCursor(file, file.root)
    while let entry = try buckets.next() {
      guard case .bucket(let bucket) = entry.content else { throw BoltFailure.damaged("a value among the buckets") }
      var entries: [(key: [UInt8], value: [UInt8])] = []
      var cursor = BoltCursor(file, bucket)
      while let entry = try cursor.next() {
        guard case .value(let value) = entry.content else { throw BoltFailure.damaged("a bucket among the values") }
        entries.append((Array(entry.key), Array(value)))
      }
      let last = try file.last(of: bucket)
      #expect(last.map { Array($0.key) } == entries.last?.key)
      content.append((String(decoding: entry.key, as: UTF8.self), entries))
    }
    return content
  }

  private static func isEqual(_ left: Content, _ right: Content) -> Bool {
    left.elementsEqual(right) { $0.name == $1.name && $0.entries.elementsEqual($1.entries, by: ==) }
  }

  private static func random(seed: UInt64) -> Content {
    var random = SeededGenerator(seed: seed)
    return (0..<Int.random(in: 0...6, using: &random)).map { number in
      let longestKey = [8, 40, 3_000].randomElement(using: &random)!
      let longestValue = [0, 20, 900, 30_000].randomElement(using: &random)!
      var entries: [[UInt8]: [UInt8]] = [:]
      for _ in 0..<([0, 1, 5, 400].randomElement(using: &random)!) {
        let key = (0..<Int.random(in: 1...longestKey, using: &random)).map { _ in
          UInt8.random(in: .min ... .max, using: &random)
        }
        entries[key] = [UInt8](
          repeating: .random(in: .min ... .max, using: &random), count: .random(in: 0...longestValue, using: &random))
      }
      let sorted = entries.sorted { $0.key.lexicographicallyPrecedes($1.key) }
      return ("bucket\(number)", sorted.map { ($0.key, $0.value) })
    }
  }

  @Test("reads back as it was written, with pages of any size", .long, arguments: 0..<60 as Range<UInt64>)
  func roundTrip(seed: UInt64) throws {
    let content = Self.random(seed: seed)
    let read = try Self.read(Self.file(of: content, pageBytes: 1024 << (seed % 7)))
    #expect(Self.isEqual(read, content))
  }

  @Test("holds many levels of pages")
  func deep() throws {
    let entries = (0..<100_000).map { number -> (key: [UInt8], value: [UInt8]) in
      (withUnsafeBytes(of: UInt64(number).bigEndian) { Array($0) }, [UInt8(truncatingIfNeeded: number)])
    }
    let bytes = Self.file(of: [("many", entries)], pageBytes: 1024)
    #expect(Self.isEqual(try Self.read(bytes), [("many", entries)]))
  }

  @Test("is read by its second head when the first one is damaged, and by none when both are")
  func heads() throws {
    let content = Self.random(seed: 7)
    var bytes = Self.file(of: content, pageBytes: 2048)
    bytes[20] ^= 1
    #expect(Self.isEqual(try Self.read(bytes), content))
    bytes[2048 + 30] ^= 1
    #expect(throws: BoltFailure.notBolt) { try Self.read(bytes) }
    #expect(throws: BoltFailure.notBolt) { try Self.read([]) }
  }

  @Test("is read or refused after any damage, and never crashes the reader", .long, arguments: 0..<40 as Range<UInt64>)
  func damage(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    let sound = Self.file(of: Self.random(seed: seed + 100), pageBytes: 1024)
    for _ in 0..<40 {
      var bytes = sound
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        // Damage only pages, counts and offsets, which follow the heads.
        let page = Int.random(in: 2..<sound.count / 1024, using: &random) * 1024
        bytes[page + Int.random(in: 0..<64, using: &random)] = .random(in: .min ... .max, using: &random)
      }
      if Bool.random(using: &random) { bytes.removeLast(.random(in: 0..<bytes.count, using: &random)) }
      do { _ = try Self.read(bytes) } catch is BoltFailure {}
    }
  }

  @Test("is refused if its pages form a cycle")
  func circle() throws {
    let entries = (0..<200).map { (key: [UInt8($0)], value: [UInt8](repeating: 0, count: 100)) }
    var bytes = Self.file(of: [("b", entries)], pageBytes: 1024)
    // Each branch refers to itself as its first child.
    for page in stride(from: 2048, to: bytes.count, by: 1024) where bytes[page + 8] == 1 {
      bytes.replaceSubrange(page + 24..<page + 32, with: bytes[page..<page + 8])
    }
    let failure = #expect(throws: BoltFailure.self) { try Self.read(bytes) }
    #expect(failure == .damaged("its database pages lead in a circle"))
  }
}

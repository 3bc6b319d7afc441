import Keyspace
import Leases
import Primitives

// The encoding of the whole state:
//
//   magic "LHSM" · version u8 · frames · end u32 0 · crc32c u32
//   frame: length u32 · payload
//
// The payloads, concatenated:
//
//   applied index u64 · applied term u64 · lease clock i64 (ms) · alarms · cluster · hash · auth · lasting prefixes ·
//   leases · keyspace
//   alarms: count · (member u64 · kind u8) each, rising
//   cluster, hash: see `ClusterCodec`; auth: see `AuthCodec`, absent in version 3
//   lasting prefixes: count · bytes each, rising; absent in versions 3 and 4
//
// Fixed integers are little-endian; the checksum covers everything before it. The keys of a lease are not encoded,
// because every key names its lease. A frame ends between two leases or versions, so a reader needs to hold only one
// frame. Frames are cut by their own size alone, so equal states have equal bytes regardless of `maxBytes`.

enum SnapshotFormat {
  static let magic: [UInt8] = Array("LHSM".utf8)
  static let version: UInt8 = 5
  /// The format without lasting keys.
  static let versionWithoutLastingKeys: UInt8 = 4
  /// The format before users and roles were added.
  static let versionBeforeAuth: UInt8 = 3
  static let headBytes = magic.count + 1
  /// A frame ends as soon as it reaches this size.
  static let frameBytes = 64 * 1024
  /// Above the size of any frame that is written: a key and a value are limited by the size of a log entry.
  static let maxFrameBytes = 2 * Limits.maxWALRecordBytes
  static let lengthBytes = 4
  static let trailerBytes = 4
}

extension StateMachine {
  package func encoded() -> [UInt8] {
    var writer = StateSnapshotWriter(self)
    var bytes: [UInt8] = []
    while let chunk = writer.next(maxBytes: .max) { bytes += chunk }
    return bytes
  }

  /// Throws on anything except the output of `encoded`.
  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = StateSnapshotReader()
    try reader.feed(bytes[...])
    self = try reader.finish()
  }
}

extension StateMachine {
  /// The encoded state without leases and keyspace, after its format version.
  package var versionedHead: [UInt8] { [SnapshotFormat.version] + encodedHead }

  /// The same without the version.
  var encodedHead: [UInt8] {
    var writer = ByteWriter()
    writer.writeFixed(appliedIndex)
    writer.writeFixed(appliedTerm)
    writer.writeFixed(clock.milliseconds)
    writer.writeCount(alarms.count)
    for alarm in alarms { writer.write(alarm) }
    writer.write(cluster)
    writer.write(hash)
    writer.write(auth)
    writer.write(prefixes: lastingPrefixes)
    return writer.bytes
  }

  mutating func readHead(from reader: inout ByteReader, version: UInt8) throws(DecodingFailure) {
    appliedIndex = try reader.readFixed()
    appliedTerm = try reader.readFixed()
    clock = LeaseClock(milliseconds: try reader.readFixed())
    for _ in 0..<(try reader.readCount(minimumSize: 9)) {
      let start = reader.offset
      let alarm = try reader.readAlarm()
      if let last = alarms.last, alarm <= last { throw .malformed(offset: start, "alarms out of order") }
      alarms.append(alarm)
    }
    cluster = try reader.readCluster()
    hash = try reader.readHash()
    if version != SnapshotFormat.versionBeforeAuth { auth = try reader.readAuth() }
    if version == SnapshotFormat.version { lastingPrefixes = try reader.readPrefixes() }
  }
}

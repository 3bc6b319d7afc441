import BoltFormat
import EtcdFile
import Keyspace
import Primitives
import StateMachine

/// A file in memory.
struct EtcdMemoryFile: BoltSource {
  var bytes: [UInt8]
  var byteCount: Int { bytes.count }

  func bytes(at offset: Int, count: Int) throws(BoltFailure) -> [UInt8] { Array(bytes[offset..<offset + count]) }
}

extension StateMachine {
  /// The output of `EtcdFileWriter`.
  func etcdFile(shareBytes: Int = 10_000) -> [UInt8] {
    var measuring = EtcdFileWriter(self)
    var extent: BoltExtent?
    while extent == nil { extent = measuring.advance(byteCount: shareBytes) }
    var writer = EtcdFileWriter(self, extent: extent)
    var bytes: [UInt8] = []
    var end: BoltExtent?
    while end == nil {
      end = writer.advance(byteCount: shareBytes)
      bytes += writer.takeOutput()
    }
    precondition(bytes.count == extent?.byteCount)
    return bytes
  }

  init(etcdFile bytes: [UInt8]) throws(EtcdFileFailure) {
    var reader = try EtcdFileReader(EtcdMemoryFile(bytes: bytes))
    while try reader.advance(byteCount: 10_000) {}
    self = try reader.finish()
  }

  /// Applies the commands in one log entry with this lease clock.
  @discardableResult
  mutating func apply(at milliseconds: Int64, _ commands: Command...) -> [CommandResult] {
    var (results, events) = ([CommandResult](), [KeyspaceEvent]())
    apply(
      CommandBatch(clock: LeaseClock(milliseconds: milliseconds), commands: commands), index: appliedIndex + 1, term: 3,
      results: &results, events: &events)
    return results
  }
}

/// A database as key-value pairs, to be changed and written again.
struct Buckets {
  var pairs: [String: [[UInt8]: [UInt8]]] = [:]

  init(_ bytes: [UInt8]) throws {
    let file = try BoltFile(EtcdMemoryFile(bytes: bytes))
    var buckets = BoltCursor(file, file.root)
    while let entry = try buckets.next() {
      guard case .bucket(let bucket) = entry.content else { continue }
      let name = String(decoding: entry.key, as: UTF8.self)
      pairs[name] = [:]
      var cursor = BoltCursor(file, bucket)
      while let entry = try cursor.next() {
        if case .value(let value) = entry.content { pairs[name]?[Array(entry.key)] = Array(value) }
      }
    }
  }

  subscript(bucket: String, key: [UInt8]) -> [UInt8]? {
    get { pairs[bucket]?[key] }
    set { pairs[bucket, default: [:]][key] = newValue }
  }

  var file: [UInt8] {
    func write(_ writer: inout BoltWriter) -> BoltExtent {
      for (name, bucket) in pairs.sorted(by: { $0.key < $1.key }) {
        for (key, value) in bucket.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
          writer.append(key[...], value[...])
        }
        writer.endBucket(name)
      }
      return writer.finish()
    }
    var measuring = BoltWriter()
    var writer = BoltWriter(extent: write(&measuring))
    _ = write(&writer)
    return writer.takeOutput()
  }
}

import Primitives

/// When CI jobs have last used each entry. Restoring a cache resets the times of its files, so this travels in it.
///
/// The file: `LHJU` · version u8 · for each entry the `pathHash` of its key as u64 and the wall time as a signed varint · CRC-32C.
package struct JobUses: Equatable, Sendable {
  package static let fileName = FolderRules.ownPrefix + "uses"
  private static let head = Array("LHJU".utf8) + [1]
  private static let checksumBytes = 4
  /// As under `watch`, a holiday does not empty the cache.
  private static let maxPauseMilliseconds = FileTimes.dayMilliseconds

  /// Milliseconds since 1970, by the hash of the key.
  package var times: [UInt64: Int64] = [:]

  package init() {}

  /// Nil if the bytes are damaged, or of a later version.
  package init?(decoding bytes: [UInt8]) {
    let content = Array(bytes.dropLast(Self.checksumBytes))
    var (reader, end) = (ByteReader(content.dropFirst(Self.head.count)), ByteReader(bytes.suffix(Self.checksumBytes)))
    guard content.starts(with: Self.head), (try? end.readFixed(UInt32.self)) == CRC32C.checksum(content) else {
      return nil
    }
    while !reader.isAtEnd {
      guard let name = try? reader.readFixed(UInt64.self), let time = try? reader.readSigned() else { return nil }
      times[name] = time
    }
  }

  /// The same uses as if the last one had been at most a day before this time.
  func shorteningPause(before time: Int64) -> JobUses {
    guard let latest = times.values.max() else { return self }
    let (pause, overflows) = time.subtractingReportingOverflow(latest)
    guard !overflows, pause > Self.maxPauseMilliseconds else { return self }
    var shifted = self
    shifted.times = times.mapValues { $0 + (pause - Self.maxPauseMilliseconds) }
    return shifted
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.bytes = Self.head
    for (name, time) in times.sorted(by: { $0.key < $1.key }) {
      writer.writeFixed(name)
      writer.writeSigned(time)
    }
    writer.writeFixed(CRC32C.checksum(writer.bytes))
    return writer.bytes
  }
}

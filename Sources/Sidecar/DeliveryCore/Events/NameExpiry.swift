import Primitives

/// When the name of a subscriber with `expire=` ends: the value of `StoreLayout.nameExpiry`. The sidecar that serves the
/// subscriber writes it again and again. Times are in the store's lease time.
package struct NameExpiry: Hashable, Sendable {
  private static let version: UInt8 = 1
  private static let refreshShare: Int64 = 4
  private static let maxRefreshMilliseconds: Int64 = 3_600_000

  package var afterMilliseconds: Int64
  package var seenAtMilliseconds: Int64

  package init(afterMilliseconds: Int64, seenAtMilliseconds: Int64) {
    self.afterMilliseconds = afterMilliseconds
    self.seenAtMilliseconds = seenAtMilliseconds
  }

  package var refreshMilliseconds: Int64 { min(afterMilliseconds / Self.refreshShare, Self.maxRefreshMilliseconds) }

  package func needsRefresh(at now: Int64) -> Bool { now - seenAtMilliseconds >= refreshMilliseconds }

  /// The subscriber may have stayed until the next refresh was due, and until its sidecar noticed that.
  package func isOver(at now: Int64) -> Bool {
    now - seenAtMilliseconds > afterMilliseconds + 2 * refreshMilliseconds
  }

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 24)
    writer.writeByte(Self.version)
    writer.writeSigned(afterMilliseconds)
    writer.writeSigned(seenAtMilliseconds)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
    afterMilliseconds = try reader.readSigned()
    seenAtMilliseconds = try reader.readSigned()
    try reader.finish()
    guard Subscription.expireMillisecondsRange.contains(afterMilliseconds), seenAtMilliseconds >= 0 else {
      throw .malformed(offset: 1, "not a valid time")
    }
  }
}

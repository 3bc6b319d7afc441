import Primitives
import References
import SpaceRule

/// What the sidecar knows about entries that a janitor is about to delete for space.
package struct Standings: Hashable, Sendable {
  package enum Source: UInt8, Hashable, Sendable {
    case store = 0
    /// The cluster does not answer, so this is only what the sidecar has in memory.
    case memory = 2
  }

  /// Times are wall times in milliseconds, and 0 if they are not known.
  package struct Entry: Hashable, Sendable {
    package let key: Bytes
    /// A pin covers it, or an entry that refers to it.
    package var isPinned = false
    /// 0 if the store has no live entry with this key.
    package var registeredAt: Int64 = 0
    /// The last use on any machine.
    package var storedUse: Int64 = 0
    /// The last hit at this sidecar within the window, or the last use of an entry that refers to it.
    package var laterUse: Int64 = 0
    /// The entries that need it, directly or not. They have to go first, in this order.
    package var referrers: [Bytes] = []

    package init(_ key: Bytes) { self.key = key }

    /// Whether `storedUse` is only the time at which a scan has found the file.
    package var isUnusedSinceAdoption: Bool {
      registeredAt - storedUse == Standings.idleOfAdoptedBlobMilliseconds && ReferenceRole(key)?.mayBeNeeded == true
    }
  }

  /// A file that an action may name is adopted with this idle time, whatever its age, and so gets its full TTL.
  package static let idleOfAdoptedBlobMilliseconds: Int64 = 1
  /// The store and the sidecar know the time of a use to about a second.
  static let toleranceMilliseconds: Int64 = 1_000

  /// An entry counts as used when it is registered, although nothing may have used it.
  /// A registration in the future says nothing.
  package static func isRealUse(_ use: Int64, registeredAt: Int64, now: Int64) -> Bool {
    use > registeredAt + 2 * toleranceMilliseconds || FutureTime.isAhead(registeredAt, of: now)
  }

  package var source: Source
  package var hasReferences = false
  /// No report of use is known to be missing.
  package var hearsAllUses = false
  /// False while some of the cache's actions are unread.
  package var knowsReferences = true
  /// One for each key of the question.
  package var entries: [Entry]

  package init(_ source: Source, keys: [Bytes]) {
    self.source = source
    entries = keys.map(Entry.init)
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeByte(source.rawValue)
    // The protocol reserves this byte.
    writer.writeBool(false)
    for flag in [hasReferences, hearsAllUses, knowsReferences] { writer.writeBool(flag) }
    writer.writeCount(entries.count)
    for entry in entries {
      writer.writeBytes(entry.key)
      writer.writeBool(entry.isPinned)
      for time in [entry.registeredAt, entry.storedUse, entry.laterUse] { writer.writeSigned(time) }
      writer.writeCount(entry.referrers.count)
      for key in entry.referrers { writer.writeBytes(key) }
    }
  }

  init(from reader: inout ByteReader) throws(DecodingFailure) {
    guard let source = Source(rawValue: try reader.readByte()) else {
      throw .malformed(offset: reader.offset, "an unknown source")
    }
    self.init(source, keys: [])
    _ = try reader.readBool()
    hasReferences = try reader.readBool()
    hearsAllUses = try reader.readBool()
    knowsReferences = try reader.readBool()
    for _ in 0..<(try reader.readCount()) {
      var entry = Entry(try reader.readBytes())
      entry.isPinned = try reader.readBool()
      entry.registeredAt = try reader.readSigned()
      entry.storedUse = try reader.readSigned()
      entry.laterUse = try reader.readSigned()
      for _ in 0..<(try reader.readCount()) { entry.referrers.append(try reader.readBytes()) }
      entries.append(entry)
    }
  }
}

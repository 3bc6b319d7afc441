import Keyspace
import Primitives

// The value of `StoreLayout.record`. Version 2 is that of a record without a lease:
//
//   version u8 · state u8 · of an eviction: sequence varint · reason u8 · decided signed ·
//   generation varint · size signed · registered signed · TTL signed · is acknowledged u8 · has own TTL u8 ·
//   references: count, bytes each · labels: count, two texts each
//
// Version 3 is that of a record on its entry's lease. The fields of the marker come before those of version 2:
//
//   version u8 · flags u8 · granted signed · idle signed, if flagged
//
// Versions 4 and 5 are 2 and 3 with the last use at the end:
//
//   store's time signed · wall time less the registration's signed · window signed

private enum StateTag {
  static let live: UInt8 = 0
  static let evicting: UInt8 = 1
}

/// The fields of a marker that are not in its record.
private enum MarkerFlags {
  static let idle: UInt8 = 1
  static let hold: UInt8 = 2
}

extension EntryRecord {
  fileprivate static let plainVersion: UInt8 = 2
  private static let leasedVersion: UInt8 = 3
  /// Is added to the version of a record that has its last use.
  fileprivate static let useVersions: UInt8 = 2

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 56)
    writer.writeByte(Self.plainVersion + (lastUse == nil ? 0 : Self.useVersions))
    write(into: &writer)
    return Bytes(writer.bytes)
  }

  /// The value of a record that is itself on the entry's lease. The marker has this record's generation and no deadline.
  package func encoded(with marker: EntryMarker) -> Bytes {
    var writer = ByteWriter(reserving: 64)
    writer.writeByte(Self.leasedVersion + (lastUse == nil ? 0 : Self.useVersions))
    let hasIdle = marker.idleMilliseconds != 0
    writer.writeByte((hasIdle ? MarkerFlags.idle : 0) | (marker.isHold ? MarkerFlags.hold : 0))
    writer.writeSigned(marker.grantedMilliseconds)
    if hasIdle { writer.writeSigned(marker.idleMilliseconds) }
    write(into: &writer)
    return Bytes(writer.bytes)
  }

  private func write(into writer: inout ByteWriter) {
    switch state {
    case .live:
      writer.writeByte(StateTag.live)
    case .evicting(let sequence, let reason):
      writer.writeByte(StateTag.evicting)
      writer.writeVarint(sequence)
      writer.writeByte(reason.rawValue)
      writer.writeSigned(evictedAtMilliseconds)
    }
    writer.writeVarint(generation)
    writer.writeSigned(sizeBytes)
    writer.writeSigned(registeredAtMilliseconds)
    writer.writeSigned(ttlMilliseconds)
    writer.writeBool(acknowledged)
    writer.writeBool(hasOwnTTL)
    writer.writeCount(refs.count)
    for ref in refs { writer.writeBytes(ref) }
    writer.writeCount(labels.count)
    // Sorting costs something even if there is nothing to sort.
    if !labels.isEmpty {
      for (name, value) in labels.sorted(by: { $0.key < $1.key }) {
        writer.writeText(name)
        writer.writeText(value)
      }
    }
    guard let lastUse else { return }
    writer.writeSigned(lastUse.at.storeMilliseconds)
    writer.writeSigned(lastUse.at.wallMilliseconds &- registeredAtMilliseconds)
    writer.writeSigned(lastUse.windowMilliseconds)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) { self = try Self.decode(bytes).record }

  /// Also returns the marker that the value contains; nil if the record was written without a lease.
  package static func decode(
    _ bytes: Bytes
  ) throws(DecodingFailure) -> (record: EntryRecord, marker: EntryMarker?) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    // Version 1 has neither `hasOwnTTL` nor `evictedAtMilliseconds`.
    guard (1...leasedVersion + useVersions).contains(version) else { throw .unknownVersion(UInt64(version)) }
    var marker = isLeased(version) ? try readMarker(&reader) : nil
    var record = try EntryRecord(&reader, isFirstVersion: version == 1)
    if version > leasedVersion { record.lastUse = try record.readUse(&reader) }
    try reader.finish()
    marker?.generation = record.generation
    return (record, marker)
  }

  private static func isLeased(_ version: UInt8) -> Bool {
    version == leasedVersion || version == leasedVersion + useVersions
  }

  private func readUse(_ reader: inout ByteReader) throws(DecodingFailure) -> LastUse {
    let offset = reader.offset
    let at = StoreMoment(store: try reader.readSigned(), wall: try reader.readSigned() &+ registeredAtMilliseconds)
    let window = try reader.readSigned()
    guard max(at.storeMilliseconds.magnitude, at.wallMilliseconds.magnitude, window.magnitude) < Int64.max / 8 else {
      throw .malformed(offset: offset, "a last use out of bounds")
    }
    return LastUse(at: at, windowMilliseconds: window)
  }

  private static func readMarker(_ reader: inout ByteReader) throws(DecodingFailure) -> EntryMarker {
    let offset = reader.offset
    let flags = try reader.readByte()
    guard flags & ~(MarkerFlags.idle | MarkerFlags.hold) == 0 else { throw .malformed(offset: offset, "unknown flags") }
    let granted = try reader.readSigned()
    return EntryMarker(
      generation: 0, grantedMilliseconds: granted,
      idleMilliseconds: flags & MarkerFlags.idle == 0 ? 0 : try reader.readSigned(),
      isHold: flags & MarkerFlags.hold != 0)
  }

  private init(_ reader: inout ByteReader, isFirstVersion: Bool) throws(DecodingFailure) {
    let state = try Self.readState(&reader)
    let isEvicting = state != .live
    let evictedAt = isEvicting && !isFirstVersion ? try reader.readSigned() : 0
    let generation = try reader.readVarint()
    let size = try reader.readSigned()
    let registered = try reader.readSigned()
    self.init(
      state: state, generation: generation, sizeBytes: size, registeredAtMilliseconds: registered,
      ttlMilliseconds: try reader.readSigned())
    evictedAtMilliseconds = evictedAt
    acknowledged = try reader.readBool()
    hasOwnTTL = isFirstVersion ? true : try reader.readBool()
    for _ in 0..<(try reader.readCount()) { refs.append(try reader.readBytes()) }
    for _ in 0..<(try reader.readCount(minimumSize: 2)) {
      let name = try reader.readText()
      labels[name] = try reader.readText()
    }
  }

  private static func readState(_ reader: inout ByteReader) throws(DecodingFailure) -> State {
    let offset = reader.offset
    switch try reader.readByte() {
    case StateTag.live: return .live
    case StateTag.evicting:
      let sequence = try reader.readVarint()
      guard let reason = EvictionReason(rawValue: try reader.readByte()) else {
        throw .malformed(offset: offset, "an unknown eviction reason")
      }
      return .evicting(sequence: sequence, reason: reason)
    default: throw .malformed(offset: offset, "an unknown entry state")
    }
  }

  /// The state in the value of a record, and whether it was written for a lease. Nil if that cannot be read. Cheap,
  /// because a watch on all records needs it.
  static func glance(at value: Bytes) -> (state: State, isLeased: Bool)? {
    var reader = ByteReader(value.array)
    do throws(DecodingFailure) {
      let version = try reader.readByte()
      guard (1...leasedVersion + useVersions).contains(version) else { return nil }
      if isLeased(version) { _ = try readMarker(&reader) }
      return (try readState(&reader), isLeased(version))
    } catch {
      return nil
    }
  }
}

extension Comparison {
  /// Hold if the record under this key is that of an entry that is being evicted. A revision cannot tell that: a hit may
  /// have written the record, too. Evictions that were written in another version do not count.
  static func isEvicting(_ record: Bytes) -> [Comparison] {
    let version = EntryRecord.plainVersion + EntryRecord.useVersions
    func bound(_ tag: UInt8) -> CompareTarget { .value(Bytes([version, tag])) }
    return [
      Comparison(.single(record), .greater, bound(StateTag.evicting)),
      Comparison(.single(record), .less, bound(StateTag.evicting + 1)),
    ]
  }
}

import Keyspace
import Primitives

/// The value of a key that records the last report on something: its revision or its lease.
enum ToldRevision {
  static func encoded(_ revision: Int64) -> Bytes {
    var writer = ByteWriter(reserving: 12)
    // Clients can choose the ID of a lease, and it can be negative.
    writer.writeVarint(UInt64(bitPattern: revision))
    return Bytes(writer.bytes)
  }

  static func read(_ told: KeyRecord) throws(SidecarStoreError) -> Int64 {
    var reader = ByteReader(told.value.array)
    do throws(DecodingFailure) {
      let revision = try reader.readVarint()
      try reader.finish()
      return Int64(bitPattern: revision)
    } catch {
      throw .refused("the key \(told.key) cannot be read: \(error)")
    }
  }
}

import Keyspace
import Leases
import Primitives

/// Encodes a state in pieces. Holds a copy of the state (with shared storage), one frame, and 8 bytes a lease.
package struct StateSnapshotWriter: Sendable {
  private enum Part {
    case head, leases, keyspace, end, done
  }

  private let head: [UInt8]
  private var leases: LeaseEncoder
  private var keyspace: KeyspaceEncoder

  private var part = Part.head
  /// The checksum of all bytes framed so far.
  private var checksum: UInt32 = 0
  /// Framed bytes. Those from `position` on have not been returned yet.
  private var framed: [UInt8]
  private var position = 0

  package init(_ machine: StateMachine) {
    head = machine.encodedHead
    leases = LeaseEncoder(machine.leases)
    keyspace = KeyspaceEncoder(machine.keyspace)
    framed = SnapshotFormat.magic + [SnapshotFormat.version]
    checksum = CRC32C.checksum(framed)
  }

  /// Returns the next `maxBytes` bytes, fewer at the end, then nil.
  package mutating func next(maxBytes: Int) -> [UInt8]? {
    precondition(maxBytes > 0, "a piece of no bytes")
    while part != .done, framed.count - position < maxBytes {
      if position > 0 {
        framed.removeFirst(position)
        position = 0
      }
      frame()
    }
    guard position < framed.count else { return nil }
    let end = min(framed.count - position, maxBytes) + position
    defer { position = end }
    return position == 0 && end == framed.count ? framed : Array(framed[position..<end])
  }

  /// Appends one frame or the end mark.
  private mutating func frame() {
    var payload = ByteWriter(reserving: SnapshotFormat.frameBytes + SnapshotFormat.frameBytes / 4)
    payload.writeFixed(UInt32(0))
    fill(&payload)
    let length = UInt32(payload.count - SnapshotFormat.lengthBytes).littleEndian
    withUnsafeBytes(of: length) { payload.bytes.replaceSubrange(..<SnapshotFormat.lengthBytes, with: $0) }
    checksum = CRC32C.checksum(payload.bytes, seed: checksum)
    if part == .end, payload.count == SnapshotFormat.lengthBytes {
      payload.writeFixed(checksum)
      part = .done
    }
    framed += payload.bytes
  }

  private mutating func fill(_ payload: inout ByteWriter) {
    if part == .head {
      payload.bytes += head
      part = .leases
    }
    if part == .leases {
      leases.encode(into: &payload, upTo: SnapshotFormat.frameBytes)
      if leases.isFinished { part = .keyspace }
    }
    if part == .keyspace {
      keyspace.encode(into: &payload, upTo: SnapshotFormat.frameBytes)
      if keyspace.isFinished { part = .end }
    }
  }
}

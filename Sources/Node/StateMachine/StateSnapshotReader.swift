import Keyspace
import Leases
import Primitives

/// Builds a state from the output of `StateSnapshotWriter`, as it arrives. Between two pieces the caller may cut,
/// commit and rebase the partial state (`machine`), so that values need not fit into memory. Do not use any of it
/// before `finish` has verified the checksum.
package struct StateSnapshotReader: Sendable {
  /// The first bytes of every snapshot.
  package static var magic: [UInt8] { SnapshotFormat.magic }

  private enum Part {
    case opening
    case length
    case payload(Int)
    case trailer
    case done
  }

  /// The state built so far.
  package var machine = StateMachine()

  private var part = Part.opening
  /// Bytes of the current part, which is incomplete.
  private var pending: [UInt8] = []
  private var checksum: UInt32 = 0
  /// Number of bytes read before `pending`, for messages.
  private var offset = 0

  private var version = SnapshotFormat.version
  private var isHeadRead = false
  private var leases = LeaseDecoder()
  private var keyspace = KeyspaceDecoder()
  private var moves = LeaseMoves()

  /// - Parameter recordingChanges: required if the caller makes cuts.
  package init(recordingChanges: Bool = false) {
    if recordingChanges { machine.recordChanges() }
  }

  /// Reads the next bytes, in pieces of any size. Throws when bytes follow the end of the state.
  package mutating func feed(_ bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    guard try feedPrefix(bytes).isEmpty else { throw .trailingBytes(offset: offset) }
  }

  /// Like `feed`, but bytes may follow the state: returns those.
  package mutating func feedPrefix(_ bytes: ArraySlice<UInt8>) throws(DecodingFailure) -> ArraySlice<UInt8> {
    var rest = bytes
    while true {
      let missing = wanted - pending.count
      if missing > 0 {
        pending += rest.prefix(missing)
        rest = rest.dropFirst(missing)
        if pending.count < wanted { return rest }
      }
      if case .done = part { return rest }
      try take()
    }
  }

  /// The size of the current part in bytes.
  private var wanted: Int {
    switch part {
    case .opening: SnapshotFormat.headBytes
    case .length: SnapshotFormat.lengthBytes
    case .payload(let length): length
    case .trailer: SnapshotFormat.trailerBytes
    case .done: 0
    }
  }

  /// Decodes the current part, which is completely in `pending`.
  private mutating func take() throws(DecodingFailure) {
    var reader = ByteReader(pending)
    if case .trailer = part {
      guard try reader.readFixed(UInt32.self) == checksum else {
        throw .malformed(offset: offset, "a checksum that does not match")
      }
      part = .done
    } else {
      checksum = CRC32C.checksum(pending, seed: checksum)
      part = try following(&reader)
    }
    offset += pending.count
    pending.removeAll(keepingCapacity: true)
  }

  private mutating func following(_ reader: inout ByteReader) throws(DecodingFailure) -> Part {
    switch part {
    case .opening:
      for expected in SnapshotFormat.magic {
        guard try reader.readByte() == expected else { throw .malformed(offset: 0, "not a state snapshot") }
      }
      version = try reader.readByte()
      guard (SnapshotFormat.versionBeforeAuth...SnapshotFormat.version).contains(version) else {
        throw .unknownVersion(UInt64(version))
      }
      return .length
    case .length:
      let length = Int(try reader.readFixed(UInt32.self))
      guard length <= SnapshotFormat.maxFrameBytes else { throw .malformed(offset: offset, "a frame that is too long") }
      guard length == 0 else { return .payload(length) }
      guard keyspace.isFinished else { throw .truncated(offset: offset) }
      return .trailer
    case .payload:
      try read(&reader)
      return .length
    case .trailer, .done: preconditionFailure("no part follows the trailer")
    }
  }

  // MARK: Payloads

  private mutating func read(_ reader: inout ByteReader) throws(DecodingFailure) {
    if !isHeadRead {
      try machine.readHead(from: &reader, version: version)
      isHeadRead = true
    }
    if !leases.isFinished {
      try readLeases(from: &reader)
      guard leases.isFinished else { return }
    }
    if !keyspace.isFinished, !reader.isAtEnd { try readKeyspace(from: &reader) }
    try reader.finish()
  }

  private mutating func readLeases(from reader: inout ByteReader) throws(DecodingFailure) {
    var changes = machine.leaseChanges
    machine.leaseChanges = ChunkedArray()
    defer { machine.leaseChanges = changes }
    let recordsChanges = machine.recordsChanges
    try leases.decode(from: &reader, into: &machine.leases, at: machine.clock) { id, ttl, deadline in
      guard recordsChanges else { return }
      changes.append(LeaseChange(id: id, ttlMilliseconds: ttl, deadlineMilliseconds: deadline.milliseconds))
    }
  }

  private mutating func readKeyspace(from reader: inout ByteReader) throws(DecodingFailure) {
    var attachments = machine.attachments
    machine.attachments = LeaseAttachments()
    var moves = moves
    self.moves = LeaseMoves()
    defer { (machine.attachments, self.moves) = (attachments, moves) }
    let leases = machine.leases
    try keyspace.decode(from: &reader, into: &machine.keyspace) { key, before, after in
      moves.move(key, from: before, to: after, in: leases, &attachments)
    }
  }

  // MARK: The end

  /// Returns the state. Throws when bytes are missing.
  package consuming func finish() throws(DecodingFailure) -> StateMachine {
    guard case .done = part else { throw .truncated(offset: offset + pending.count) }
    if let key = moves.strandedKey {
      throw .malformed(offset: offset, "a key on a lease that does not exist: \(key)")
    }
    machine.keepLastingLeases()
    return machine
  }
}

/// Tracks the lease of each key while its history is read. Old versions may refer to leases that have ended.
struct LeaseMoves: Sendable {
  /// Keys whose latest version so far refers to an unknown lease. Later versions must resolve this.
  private var strandedKeys: Set<Bytes> = []

  /// A key that still refers to an unknown lease at the end; nil when there is none.
  var strandedKey: Bytes? { strandedKeys.first }

  /// - Parameter before: the key's old lease, 0 for none; `after` is the new one.
  mutating func move(
    _ key: Bytes, from before: LeaseID, to after: LeaseID, in leases: LeaseTable, _ attachments: inout LeaseAttachments
  ) {
    if before != 0 {
      if let slot = leases.slot(of: before) { attachments.detach(key, at: slot) } else { strandedKeys.remove(key) }
    }
    if after != 0 {
      if let slot = leases.slot(of: after) { attachments.attach(key, at: slot) } else { strandedKeys.insert(key) }
    }
  }
}

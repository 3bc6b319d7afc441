import Keyspace
import Leases
import Primitives

/// Builds a state from the leases and versions of another store: first all leases, then all versions in the order in
/// which they were made. Between two calls the caller may cut, commit and rebase the partial state (`machine`), as with
/// `StateSnapshotReader`.
package struct StateAssembly: Sendable {
  /// The state built so far.
  package var machine = StateMachine()
  private var last = Revision(main: 0)
  private var moves = LeaseMoves()

  /// - Parameters:
  ///   - head: the output of `StateMachine.versionedHead`, if the other store has one.
  ///   - revision: the keyspace's revision.
  ///   - compactedRevision: -1 before the first compaction.
  ///   - recordingChanges: required if the caller makes cuts.
  package init(
    head: ArraySlice<UInt8>?, revision: Int64, compactedRevision: Int64, recordingChanges: Bool
  ) throws(DecodingFailure) {
    if let head {
      var reader = ByteReader(head)
      let version = try reader.readByte()
      guard version == SnapshotFormat.version || version == SnapshotFormat.versionWithoutLastingKeys else {
        throw .unknownVersion(UInt64(version))
      }
      try machine.readHead(from: &reader, version: version)
      try reader.finish()
    }
    machine.keyspace = try Keyspace(adoptingUpTo: revision, compactedAt: compactedRevision)
    if recordingChanges { machine.recordChanges() }
  }

  /// Replaces the existing users and roles.
  package mutating func setAuth(
    isEnabled: Bool, revision: UInt64, users: [AuthUser], roles: [AuthRole]
  ) throws(DecodingFailure) {
    machine.auth = try AuthState(isEnabled: isEnabled, revision: revision, users: users, roles: roles)
  }

  package mutating func setAlarms(_ alarms: Set<Alarm>) { machine.alarms = alarms.sorted() }

  package mutating func addLease(
    _ id: LeaseID, ttlMilliseconds: Int64, deadline: LeaseClock
  ) throws(DecodingFailure) {
    guard ttlMilliseconds > 0,
      machine.leases.restore(id, ttlMilliseconds: ttlMilliseconds, deadline: deadline, at: machine.clock)
    else { throw .malformed(offset: 0, "invalid lease: its ID is 0 or a duplicate, or its TTL is out of range") }
    if let slot = machine.leases.slot(of: id) { machine.recordLease(id, at: slot) }
  }

  package mutating func add(_ version: StoredVersion) throws(DecodingFailure) {
    guard last < version.revision else { throw .malformed(offset: 0, "a version out of order, of key \(version.key)") }
    last = version.revision
    guard let (key, before) = try machine.keyspace.adopt(version) else { return }
    if before != version.lease {
      moves.move(key, from: before, to: version.lease, in: machine.leases, &machine.attachments)
    }
  }

  /// Returns the state. Throws when a key refers to an unknown lease.
  package consuming func finish() throws(DecodingFailure) -> StateMachine {
    if let key = moves.strandedKey {
      throw .malformed(offset: 0, "a key on a lease that does not exist: \(key)")
    }
    machine.keepLastingLeases()
    return machine
  }
}

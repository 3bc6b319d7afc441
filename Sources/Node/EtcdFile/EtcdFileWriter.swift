import BoltFormat
import Keyspace
import Primitives
import StateMachine

/// Writes a state as the database of an etcd member, in steps. The first pages refer to all others, so the state is
/// written twice, the first time without producing bytes: see `BoltWriter`. Holds a copy of the state and 8 bytes a
/// lease.
package struct EtcdFileWriter: Sendable {
  private enum Part {
    case versions, leases, done
  }

  private let machine: StateMachine
  private var bolt: BoltWriter
  private var part = Part.versions
  private var walk: VersionWalk
  private var leaseIDs: [LeaseID] = []
  private var nextLease = 0
  private var versionsChecksum: UInt32 = 0
  private var leasesChecksum: UInt32 = 0
  /// Buffers for one record, reused.
  private var key = ByteWriter()
  private var value = ByteWriter()

  /// - Parameter extent: nil to measure the file.
  package init(_ machine: StateMachine, extent: BoltExtent? = nil) {
    self.machine = machine
    bolt = BoltWriter(extent: extent)
    walk = VersionWalk(machine.keyspace)
    writeAuthAndAlarms()
  }

  /// Finished bytes, in the order of the file.
  package mutating func takeOutput() -> [UInt8] { bolt.takeOutput() }

  /// Writes about `byteCount` more bytes of versions and leases. Returns the file's extent at the end, nil before.
  package mutating func advance(byteCount: Int) -> BoltExtent? {
    var left = byteCount
    if part == .versions {
      var walk = walk
      let isComplete = walk.resume { version in
        left -= write(version)
        return left > 0
      }
      self.walk = walk
      guard isComplete else { return nil }
      bolt.endBucket(EtcdBucket.versions)
      leaseIDs = sortedLeaseIDs()
      part = .leases
    }
    precondition(part == .leases, "a file continues after its end")
    while nextLease < leaseIDs.count {
      guard left > 0 else { return nil }
      left -= writeLease(leaseIDs[nextLease])
      nextLease += 1
    }
    bolt.endBucket(EtcdBucket.leases)
    writeState()
    writeMembersAndMeta()
    part = .done
    return bolt.finish()
  }

  // MARK: Records

  private mutating func write(_ version: StoredVersion) -> Int {
    begin()
    key.write(version.revision, isTombstone: version.kind != .put)
    version.encode(into: &value)
    versionsChecksum = append(after: versionsChecksum)
    return key.count + value.count
  }

  private mutating func writeLease(_ id: LeaseID) -> Int {
    let leases = machine.leases
    guard let slot = leases.slot(of: id) else { preconditionFailure("lease \(id) has left a table at rest") }
    begin()
    key.writeBigEndian(UInt64(bitPattern: id))
    EtcdLease(id: id, ttlMilliseconds: leases.grantedTTLMilliseconds(at: slot), deadline: leases.deadline(at: slot))
      .encode(into: &value)
    leasesChecksum = append(after: leasesChecksum)
    return key.count + value.count
  }

  private mutating func begin() {
    key.bytes.removeAll(keepingCapacity: true)
    value.bytes.removeAll(keepingCapacity: true)
  }

  /// Returns the checksum continued with the record.
  private mutating func append(after checksum: UInt32) -> UInt32 {
    bolt.append(key.bytes[...], value.bytes[...])
    return CRC32C.checksum(value.bytes, seed: CRC32C.checksum(key.bytes, seed: checksum))
  }

  private func sortedLeaseIDs() -> [LeaseID] {
    var ids: [LeaseID] = []
    ids.reserveCapacity(machine.leases.count)
    machine.leases.forEach { id, _, _ in ids.append(id) }
    return ids.sorted { UInt64(bitPattern: $0) < UInt64(bitPattern: $1) }
  }

  // MARK: Small buckets

  private mutating func put(_ key: String, _ value: [UInt8]) { bolt.append(Array(key.utf8)[...], value[...]) }

  private mutating func put(_ key: String, number: UInt64) {
    var writer = ByteWriter()
    writer.writeBigEndian(number)
    put(key, writer.bytes)
  }

  private mutating func writeAuthAndAlarms() {
    let auth = machine.auth
    for alarm in machine.alarms.map(\.encoded).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
      bolt.append(alarm[...], [])
    }
    bolt.endBucket(EtcdBucket.alarms)
    put(EtcdKey.authEnabled, [auth.isEnabled ? 1 : 0])
    put(EtcdKey.authRevision, number: auth.revision)
    bolt.endBucket(EtcdBucket.auth)
    for role in auth.roles {
      begin()
      role.encode(into: &value)
      bolt.append(role.name.array[...], value.bytes[...])
    }
    bolt.endBucket(EtcdBucket.roles)
    for user in auth.users {
      begin()
      user.encode(into: &value)
      bolt.append(user.name.array[...], value.bytes[...])
    }
    bolt.endBucket(EtcdBucket.users)
    put(EtcdKey.clusterVersion, Array("\(machine.cluster.version.major).\(machine.cluster.version.minor).0".utf8))
    bolt.endBucket(EtcdBucket.cluster)
  }

  /// Writes the data that etcd has no place for.
  private mutating func writeState() {
    begin()
    value.writeByte(OurState.version)
    value.writeFixed(leasesChecksum)
    value.writeFixed(versionsChecksum)
    value.bytes += machine.versionedHead
    value.writeFixed(CRC32C.checksum(value.bytes))
    put(EtcdKey.state, value.bytes)
    bolt.endBucket(EtcdBucket.ours)
  }

  private mutating func writeMembersAndMeta() {
    for (key, value) in machine.cluster.memberPairs { bolt.append(key[...], value[...]) }
    bolt.endBucket(EtcdBucket.members)
    for (key, value) in machine.cluster.removedMemberPairs { bolt.append(key[...], value[...]) }
    bolt.endBucket(EtcdBucket.removedMembers)
    put(EtcdKey.confState, machine.cluster.configurationJSON)
    put(EtcdKey.appliedIndex, number: machine.appliedIndex)
    if machine.keyspace.compactedRevision >= 0 {
      var revision = ByteWriter()
      revision.write(Revision(main: machine.keyspace.compactedRevision))
      put(EtcdKey.finishedCompaction, revision.bytes)
      put(EtcdKey.scheduledCompaction, revision.bytes)
    }
    put(EtcdKey.appliedTerm, number: machine.appliedTerm)
    bolt.endBucket(EtcdBucket.meta)
  }
}

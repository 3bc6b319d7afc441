import Keyspace
import Leases
import Primitives

/// Builds a state from an engine's records: first all leases, then all references, then `finish`. Optimized for speed:
/// ten million of each in a few seconds.
///
/// Two threads can share the work: one takes `leases` out, adds the leases and attaches the keys that the other takes
/// from `takeAttachments` and, at the end, from `completeKeys`. Before `finish`, it is put back.
package struct StateLoader: Sendable {
  /// Number of attachments that are handed over together.
  private static let attachmentsPerBatch = 4_096

  private let head: StateHead
  private var keyspaceLoader: KeyspaceLoader
  /// nil while another thread has it.
  package var leases: LeaseHalf?

  package init(head: StateHead) {
    self.head = head
    leases = LeaseHalf(at: head.clock, mayKeepLeases: !head.lastingPrefixes.isEmpty)
    keyspaceLoader = KeyspaceLoader(
      revision: head.revision, compactedRevision: head.compactedRevision, nextOrdinal: head.nextOrdinal,
      lastingPrefixes: head.lastingPrefixes)
  }

  /// Leases must come in rising order of IDs.
  package mutating func addLease(
    id: LeaseID, ttlMilliseconds: Int64, deadlineMilliseconds: Int64
  ) throws(DecodingFailure) {
    try leases?.add(id: id, ttlMilliseconds: ttlMilliseconds, deadlineMilliseconds: deadlineMilliseconds)
  }

  /// Call it after the last key that comes in order, before the long ones. Their versions may be mixed.
  package mutating func endOrder() { keyspaceLoader.endOrder() }

  /// Adds a kept version. Keys must rise until `endOrder`. The references of one key must always rise.
  /// - Parameter lease: the version's lease; 0 for none and for tombstones.
  package mutating func addVersion(
    key: UnsafeRawBufferPointer, _ reference: VersionReference, lease: LeaseID
  ) throws(DecodingFailure) {
    leases?.completeLeases()
    try keyspaceLoader.add(key: key, reference, lease: lease)
    if leases != nil, var keys = takeAttachments() { try leases?.attach(&keys) }
  }

  /// Keys that have to be attached to their leases, when there are many; nil otherwise.
  package mutating func takeAttachments() -> [KeyspaceLoader.Attachment]? {
    guard keyspaceLoader.attachments.count >= Self.attachmentsPerBatch else { return nil }
    var taken: [KeyspaceLoader.Attachment] = []
    taken.reserveCapacity(Self.attachmentsPerBatch)
    swap(&taken, &keyspaceLoader.attachments)
    return taken
  }

  /// Call it after the last version. Returns the keys that still have to be attached to their leases.
  package mutating func completeKeys() -> [KeyspaceLoader.Attachment] {
    keyspaceLoader.complete()
    var taken: [KeyspaceLoader.Attachment] = []
    swap(&taken, &keyspaceLoader.attachments)
    return taken
  }

  /// Builds the index of the keys, which `finish` does otherwise: the other thread can attach the last keys meanwhile. Call
  /// it after `completeKeys`.
  package mutating func buildKeyIndex() { keyspaceLoader.buildIndex() }

  /// Checks that the counts match the head and that every key's lease exists. The new state records its changes. Call
  /// it once: the parts are moved out of the loader, because a copy of many leases and keys takes seconds.
  package mutating func finish(
    archive: any VersionArchive, archivedBytes: Int
  ) throws(DecodingFailure) -> StateMachine {
    guard head.revision >= 1, (-1...head.revision).contains(head.compactedRevision) else {
      throw .malformed(offset: 0, "invalid revisions")
    }
    guard zip(head.alarms, head.alarms.dropFirst()).allSatisfy({ $0 < $1 }) else {
      throw .malformed(offset: 0, "alarms out of order")
    }
    guard var leases = leases.take() else { preconditionFailure("the leases are still with another thread") }
    var machine = StateMachine()
    var keys = completeKeys()
    machine.keyspace = try keyspaceLoader.finish(archive: archive, archivedBytes: archivedBytes)
    try leases.attach(&keys)
    (machine.leases, machine.attachments) = try leases.finish()
    guard machine.leases.count == head.leaseCount else {
      throw .malformed(offset: 0, "\(machine.leases.count) leases instead of \(head.leaseCount)")
    }
    guard machine.keyspace.keyCount == head.keyCount else {
      throw .malformed(offset: 0, "\(machine.keyspace.keyCount) keys instead of \(head.keyCount)")
    }
    machine.clock = head.clock
    machine.appliedIndex = head.appliedIndex
    machine.appliedTerm = head.appliedTerm
    machine.alarms = head.alarms
    machine.cluster = head.cluster
    machine.hash = head.hash
    machine.auth = head.auth
    machine.lastingPrefixes = head.lastingPrefixes
    machine.recordsChanges = true
    return machine
  }
}

import Keyspace
import Primitives

/// A change of the replicated state, as stored in the log: etcd's operations and Leasehold's own. Frequent commands are
/// stored inline in the array, without an allocation of their own.
package enum Command: Hashable, Sendable {
  case put(PutRequest)
  case delete(DeleteRequest)
  case transaction(TransactionRequest)
  case deleteUnchanged(DeleteUnchangedRequest)
  case putUnchanged(PutUnchangedRequest)
  case compact(revision: Int64)
  /// `id` is never 0 here: the proposer has chosen one.
  case leaseGrant(id: LeaseID, ttlMilliseconds: Int64)
  case leaseRevoke(id: LeaseID)
  /// One entry carries all renewals of a few milliseconds.
  case leaseRenew(ids: [LeaseID])
  /// Proposed only by the leader. Each deadline is checked again when the command is applied, so a renewal that
  /// committed first wins.
  case leaseExpire(ids: [LeaseID])
  /// Grants `grants`, runs `request` and revokes `revokes`, all or nothing: when the comparisons fail or the request is
  /// rejected, no lease changes. Puts in the success branch may use the new leases. The revoked leases end after the
  /// request, with the keys that they still have; unknown ones are ignored.
  indirect case grantAndTransact(grants: [LeaseGrant], request: TransactionRequest, revokes: [LeaseID] = [])
  case alarm(AlarmAction, Alarm)
  indirect case member(MemberChange)
  case clusterVersion(ClusterVersion)
  indirect case auth(AuthCommand)
  /// The inner command is never `authored` itself.
  indirect case authored(Author, Command)
  /// A command without effect other than the entry's clock: it persists the lease clock of an idle leader.
  case tick
  /// Keys below the prefix last from now on: see `StateMachine.isLasting`. Proposed only by a sidecar, for its entries,
  /// when all members know this command.
  case lastingKeys(below: Bytes)
}

package struct LeaseGrant: Hashable, Sendable {
  package var id: LeaseID
  package var ttlMilliseconds: Int64

  package init(id: LeaseID, ttlMilliseconds: Int64) {
    self.id = id
    self.ttlMilliseconds = ttlMilliseconds
  }
}

/// The payload of one log entry: the leader's lease clock and the commands proposed since the previous entry. A whole
/// batch thus needs one clock value, one record and one apply; each command keeps its own revision.
package struct CommandBatch: Hashable, Sendable {
  package var clock: LeaseClock
  package var commands: [Command]
  /// The origins of forwarded commands, which come first in the batch, in the order of the parts. The remaining
  /// commands are the leader's own. The parts never have more commands than the batch.
  package var origins: [ForwardedPart]

  package init(clock: LeaseClock, commands: [Command], origins: [ForwardedPart] = []) {
    self.clock = clock
    self.commands = commands
    self.origins = origins
  }
}

/// The result of one command. Results carry the keyspace's revision right after the command, for the response header.
package enum CommandResult: Hashable, Sendable {
  case put(previous: KeyRecord?, revision: Int64)
  case delete(DeleteResult, revision: Int64)
  case transaction(TransactionResult, revision: Int64)
  /// The result of a request for many unchanged keys. `staying`: the positions of items that did not meet the request's
  /// conditions.
  case bulk(staying: [Int], revision: Int64)
  case compacted(revision: Int64)
  case leaseGranted(id: LeaseID, ttlMilliseconds: Int64, revision: Int64)
  case leaseRevoked(revision: Int64)
  /// TTLs in milliseconds, in the order of the leases; 0 for an unknown lease.
  case leasesRenewed([Int64], revision: Int64)
  case leasesExpired(count: Int, revision: Int64)
  /// The alarm that is now active or was deactivated; empty when there was nothing to deactivate.
  case alarms([Alarm], revision: Int64)
  /// All members after the change.
  case members([ClusterMember], revision: Int64)
  case clusterVersion(ClusterVersion, revision: Int64)
  case authChanged(revision: Int64)
  /// The log index of the authentication and the revision of users and roles at that time.
  case authenticated(index: UInt64, authRevision: UInt64, revision: Int64)
  case ticked
  case keysLast(revision: Int64)
  case refused(CommandError)
}

package enum CommandError: Error, Hashable, Sendable {
  case keyspace(KeyspaceError)
  case leaseNotFound
  case leaseExists
  /// The TTL is above `Limits.maxLeaseTTLSeconds`, or not positive, which no correct proposer sends.
  case leaseTTLTooLarge
  case member(MemberRefusal)
  case auth(AuthError)
  /// Rejected because of an active no-space alarm.
  case noSpace
  /// Rejected because of an active corruption alarm.
  case corrupt
}

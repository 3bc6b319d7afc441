import Primitives

// The content of an etcd member's database. Numbers in keys are big-endian, so that their order is the order of the
// bytes.
//
//   key              main revision u64 · "_" · sub-revision u64 · "t" for a deletion → KeyValue
//   lease            ID u64 → Lease
//   auth             authEnabled → u8 · authRevision → u64
//   authUsers        name → User
//   authRoles        name → Role
//   alarm            AlarmMember → nothing
//   members          ID in hexadecimal → JSON
//   members_removed  ID in hexadecimal → "removed"
//   cluster          clusterVersion → text
//   meta             consistent_index, term → u64 · scheduledCompactRev, finishedCompactRev → a revision as in `key` ·
//                    confState → JSON
//
// etcd ignores unknown fields and unknown buckets. So Leasehold adds its own:
//
//   KeyValue 1001    the cause of a key's deletion
//   Lease 1001, 1002 the TTL and the deadline in milliseconds
//   leasehold        state → version u8 · checksum of all leases u32 · of all versions u32 · the state's head · checksum u32
//
// They are valid until etcd restores the file: then it writes the members in its own way.

enum EtcdBucket {
  static let alarms = "alarm"
  static let auth = "auth"
  static let roles = "authRoles"
  static let users = "authUsers"
  static let cluster = "cluster"
  static let versions = "key"
  static let leases = "lease"
  static let ours = "leasehold"
  static let members = "members"
  static let removedMembers = "members_removed"
  static let meta = "meta"
}

enum EtcdKey {
  static let authEnabled = "authEnabled"
  static let authRevision = "authRevision"
  static let clusterVersion = "clusterVersion"
  static let confState = "confState"
  static let appliedIndex = "consistent_index"
  static let finishedCompaction = "finishedCompactRev"
  static let scheduledCompaction = "scheduledCompactRev"
  static let appliedTerm = "term"
  static let state = "state"
}

enum OurField {
  static let deletionCause: UInt64 = 1001
  static let ttlMilliseconds: UInt64 = 1001
  static let deadlineMilliseconds: UInt64 = 1002
}

extension ByteWriter {
  mutating func writeBigEndian(_ value: UInt64) { writeFixed(value.byteSwapped) }

  /// Encodes a revision as a key of the versions' bucket.
  mutating func write(_ revision: Revision, isTombstone: Bool = false) {
    writeBigEndian(UInt64(revision.main))
    writeByte(UInt8(ascii: "_"))
    writeBigEndian(UInt64(revision.sub))
    if isTombstone { writeByte(UInt8(ascii: "t")) }
  }
}

extension ByteReader {
  mutating func readBigEndian() throws(DecodingFailure) -> UInt64 { try readFixed(UInt64.self).byteSwapped }

  mutating func readRevision() throws(DecodingFailure) -> (revision: Revision, isTombstone: Bool) {
    let (main, mark, sub) = (try readBigEndian(), try readByte(), try readBigEndian())
    let isTombstone = isAtEnd ? false : try readByte() == UInt8(ascii: "t")
    guard mark == UInt8(ascii: "_"), let main = Int64(exactly: main), let sub = Int64(exactly: sub) else {
      throw .malformed(offset: 0, "an invalid revision")
    }
    try finish()
    return (Revision(main: main, sub: sub), isTombstone)
  }
}

import BoltFormat
import EtcdFile
import Foundation
import Keyspace
import Primitives
import ShortForm
import StateMachine
import TestSupport
import Testing

@Suite("A state as an etcd member's database")
struct EtcdFileTests {
  /// A state with histories, deletions for each cause, leases with odd TTLs, an unfinished compaction, alarms, members
  /// and users.
  private static func state(seed: UInt64, steps: Int = 3_000) -> StateMachine {
    var random = SeededGenerator(seed: seed)
    var machine = StateMachine.genesis(
      clusterID: 9, members: [ClusterMember(id: 0xabc, name: "a \"b\"\n", peerURLs: ["http://a:1"])],
      membershipBytes: [1, 2])
    for lease in 1...50 as ClosedRange<LeaseID> {
      machine.apply(
        at: 0, .leaseGrant(id: lease == 7 ? -7 : lease, ttlMilliseconds: .random(in: 1...9_999, using: &random)))
    }
    for step in 0..<steps {
      let now = Int64(step / 10)
      let key = Bytes("key/\(Int.random(in: 0..<300, using: &random))")
      switch Int.random(in: 0..<20, using: &random) {
      case 0...13:
        let value = Bytes(
          [UInt8](repeating: UInt8(step % 256), count: .random(in: 0...(step % 50 == 0 ? 9_000 : 90), using: &random)))
        machine.apply(at: now, .put(PutRequest(key, value, lease: .random(in: 0...6, using: &random))))
      case 14...17: machine.apply(at: now, .delete(DeleteRequest(.single(key))))
      case 18: machine.apply(at: now, .leaseRevoke(id: .random(in: 20...50, using: &random)))
      default: machine.apply(at: now, .leaseGrant(id: .random(in: 20...50, using: &random), ttlMilliseconds: 5_000))
      }
      if step % 1_000 == 999 { machine.apply(at: now, .compact(revision: machine.keyspace.revision - 50)) }
    }
    machine.apply(at: 400, .alarm(.activate, Alarm(memberID: 300, kind: .noSpace)))
    machine.apply(at: 400, .alarm(.activate, Alarm(memberID: 5, kind: .corrupt)))
    machine.apply(
      at: 400, .auth(.addRole("reader")), .auth(.grantPermission(role: "reader", AuthPermission(.read, key: "a"))))
    machine.apply(
      at: 400, .auth(.addUser(AuthUser(name: "bob", password: StoredPassword([1, 2, 3])))),
      .auth(.grantRole(user: "bob", role: "reader")))
    return machine
  }

  @Test("reads back to the bit, with all that etcd has no place for", arguments: [1, 2, 3] as [UInt64])
  func roundTrip(seed: UInt64) throws {
    let machine = Self.state(seed: seed)
    let restored = try StateMachine(etcdFile: machine.etcdFile())
    #expect(firstDifference(restored.encoded(), machine.encoded()) == nil)
    for lease in machine.leases.ids { #expect(restored.keys(of: lease) == machine.keys(of: lease)) }
    #expect(try StateMachine(etcdFile: StateMachine().etcdFile()).encoded() == StateMachine().encoded())
  }

  @Test("is summed up without being held", arguments: [nil, 1, 2, 3] as [UInt64?])
  func summary(seed: UInt64?) throws {
    let bytes = try seed.map { Self.state(seed: $0).etcdFile() } ?? Self.etcdBytes()
    let machine = try StateMachine(etcdFile: bytes)
    let summary = try #require(try EtcdFileSummary.read(EtcdMemoryFile(bytes: bytes)))
    #expect(try summary.hash == machine.keyspace.hash(at: machine.keyspace.revision))
    #expect((summary.revision, summary.keyCount) == (machine.keyspace.revision, machine.keyspace.keyCount))
    #expect(summary.leaseCount == machine.leases.count && summary.keyCount > 0)
    #expect(max(0, summary.compactedRevision) == machine.keyspace.compactRevision)
    var damaged = try Buckets(bytes)
    guard seed != nil, let (key, value) = damaged.pairs["lease"]?.first else { return }
    damaged["lease", key] = value.dropLast() + [(value.last ?? 0) ^ 4]
    #expect(throws: EtcdFileFailure.self) { try EtcdFileSummary.read(EtcdMemoryFile(bytes: damaged.file)) }
  }

  @Test("keeps its alarms when etcd has taken it over")
  func alarms() throws {
    let machine = Self.state(seed: 7, steps: 10)
    var buckets = try Buckets(machine.etcdFile())
    buckets.pairs["leasehold"] = nil
    #expect(try StateMachine(etcdFile: buckets.file).alarms == machine.alarms)
    #expect(machine.alarms.count == 2)
  }

  @Test("is the same file in whatever steps it is written")
  func shares() {
    let machine = Self.state(seed: 4, steps: 500)
    let bytes = machine.etcdFile(shareBytes: 1)
    #expect(firstDifference(bytes, machine.etcdFile(shareBytes: 1 << 30)) == nil)
  }

  @Test("is refused for every wrong byte of a key, a value or a lease")
  func checksums() throws {
    let buckets = try Buckets(Self.state(seed: 5, steps: 200).etcdFile())
    for name in ["key", "lease", "leasehold"] {
      for (key, value) in try #require(buckets.pairs[name]).prefix(30) {
        var damaged = buckets
        damaged[name, key] = value.dropLast() + [(value.last ?? 0) ^ 4]
        #expect(throws: EtcdFileFailure.self, "\(name)") { try StateMachine(etcdFile: damaged.file) }
      }
    }
  }

  @Test("does not crash the reader when it is forged", .long, arguments: 0..<20 as Range<UInt64>)
  func forged(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    var sound = try Buckets(Self.state(seed: 6, steps: 100).etcdFile())
    sound.pairs["leasehold"] = nil
    let names = sound.pairs.keys.sorted()
    for _ in 0..<40 {
      var buckets = sound
      let name = names.randomElement(using: &random)!
      guard let (key, value) = buckets.pairs[name]?.min(by: { $0.key.lexicographicallyPrecedes($1.key) }) else {
        continue
      }
      var (newKey, newValue) = (key, value)
      if let place = newValue.indices.randomElement(using: &random) {
        newValue[place] = .random(in: 0...255, using: &random)
      }
      if Bool.random(using: &random) { newKey[newKey.indices.randomElement(using: &random)!] ^= 1 }
      buckets[name, key] = nil
      buckets[name, newKey] = newValue
      if let machine = try? StateMachine(etcdFile: buckets.file) {
        #expect(machine.leases.ids.allSatisfy { machine.keys(of: $0).count <= machine.keyspace.keyCount })
      }
    }
  }

  // MARK: Files written by etcd

  private static func etcdBytes() throws -> [UInt8] {
    let path = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "etcd-3.4.23.db")
    return Array(try Data(contentsOf: path))
  }

  @Test("can be read from a file that etcd has written")
  func etcd() throws {
    let machine = try StateMachine(etcdFile: Self.etcdBytes())
    let keyspace = machine.keyspace
    #expect(keyspace.revision == 10 && keyspace.compactRevision == 6 && keyspace.keyCount == 4)
    #expect(
      keyspace.currentRecord("kept")
        == KeyRecord(
          key: "kept", value: "3", createRevision: 3, modRevision: 10, version: 3))
    #expect(keyspace.currentRecord("gone")?.createRevision == 8)
    #expect(keyspace.currentRecord("b")?.value.count == 1_024)
    #expect(keyspace.currentRecord("other") == nil)
    #expect(machine.keys(of: 77) == ["gone"] && machine.keys(of: 78) == ["a"])
    #expect(machine.leases.grantedTTLMilliseconds(of: 78) == 600_000)
    #expect(machine.leases.deadline(of: 78) == LeaseClock(milliseconds: 600_000))
    #expect(machine.auth.isEnabled && machine.auth.users.map(\.name) == ["bob", "cert", "root"])
    #expect(machine.auth.user("cert")?.isWithoutPassword == true && machine.auth.user("bob")?.roles == ["reader"])
    #expect(machine.auth.user("bob")?.password.bytes.starts(with: Array("$2a$10$".utf8)) == true)
    #expect(
      machine.auth.role("reader")?.permissions == [
        AuthPermission(.read, key: "a", rangeEnd: "b"), AuthPermission(.readWrite, key: "kept"),
      ])
    #expect(try firstDifference(StateMachine(etcdFile: machine.etcdFile()).encoded(), machine.encoded()) == nil)
  }

  @Test("loses our additions once etcd has changed it, so leases restart")
  func takenOver() throws {
    var machine = StateMachine.genesis(
      clusterID: 9, members: [ClusterMember(id: 1, name: "a", peerURLs: ["http://a:1"])], membershipBytes: [])
    machine.apply(at: 1_000, .leaseGrant(id: 3, ttlMilliseconds: 60_500))
    machine.apply(at: 50_000, .put(PutRequest("k", "v", lease: 3)))
    var buckets = try Buckets(machine.etcdFile())
    buckets.pairs["members"] = [Array("1".utf8): Array(#"{"id":1,"peerURLs":["http://a:1"],"name":"a"}"#.utf8)]
    let restored = try StateMachine(etcdFile: buckets.file)
    #expect(restored.leases.deadline(of: 3) == LeaseClock(milliseconds: 61_000))
    #expect(restored.keys(of: 3) == ["k"] && restored.appliedIndex == 0)
    // The field RemainingTTL of etcd's lease.
    buckets["lease", [0, 0, 0, 0, 0, 0, 0, 3]] = [8, 3, 16, 61, 24, 5]
    #expect(try StateMachine(etcdFile: buckets.file).leases.deadline(of: 3) == LeaseClock(milliseconds: 5_000))
  }

  @Test("is read as compacted if a compaction was in progress")
  func compactionUnderWay() throws {
    func revision(_ main: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, main, 0x5f, 0, 0, 0, 0, 0, 0, 0, 0] }
    var buckets = try Buckets(Self.etcdBytes())
    // Disable authentication, so that a command without a user may compact.
    buckets["auth", Array("authEnabled".utf8)] = [0]
    var expected = try StateMachine(etcdFile: buckets.file)
    buckets["meta", Array("scheduledCompactRev".utf8)] = revision(9)
    // The first of the versions to be removed is missing already.
    buckets["key", revision(6)] = nil
    #expect(try EtcdFileSummary.read(EtcdMemoryFile(bytes: buckets.file)) == nil, "the versions that count are unknown")
    var found = try StateMachine(etcdFile: buckets.file)
    expected.apply(at: 0, .compact(revision: 9))
    while expected.advanceCompaction(maxKeys: 100) {}
    while found.advanceCompaction(maxKeys: 100) {}
    #expect(found.keyspace.compactRevision == 9 && found.keyspace.keyCount == 4)
    #expect(try found.keyspace.hash(at: 10) == expected.keyspace.hash(at: 10))

    buckets["key", revision(200)] = []
    buckets["meta", Array("scheduledCompactRev".utf8)] = revision(200)
    found = try StateMachine(etcdFile: buckets.file)
    #expect(found.keyspace.revision == 200 && found.keyspace.compactRevision == 200 && found.keyspace.keyCount == 4)
    #expect(found.keyspace.currentRecord("kept")?.version == 3)
  }

  @Test("is refused if the file is another bbolt database")
  func other() {
    var writer = BoltWriter()
    writer.endBucket("things")
    var other = BoltWriter(extent: writer.finish())
    other.endBucket("things")
    _ = other.finish()
    let bytes = other.takeOutput()
    #expect(throws: EtcdFileFailure.missing(bucket: "key")) { try StateMachine(etcdFile: bytes) }
    #expect(throws: EtcdFileFailure.file(.notBolt)) { try StateMachine(etcdFile: [1, 2, 3]) }
  }
}

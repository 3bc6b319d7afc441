import FolderCore
import Primitives
import SpaceRule
import Testing

/// Two roots on one disk, with random uploads, reads, pins and files of other programs.
private struct SimulatedDisk {
  struct File {
    var bytes: Int64
    var usedAt: Int64
  }

  static let totalBytes: Int64 = 4_000
  static let minFreeBytes: Int64 = 1_000
  static let stepMilliseconds: Int64 = 60_000

  var ledgers = [RootLedger(), RootLedger()]
  var files: [[Bytes: File]] = [[:], [:]]
  var pins: Set<Bytes> = []
  var otherBytes: Int64 = 0
  var now: Int64 = 1_000_000_000
  var limit: SizeLimit?

  func bytes(in root: Int) -> Int64 { files[root].values.reduce(0) { $0 + $1.bytes } }
  var missingBytes: Int64 { max(0, Self.minFreeBytes - (Self.totalBytes - otherBytes - bytes(in: 0) - bytes(in: 1))) }

  mutating func change(using generator: inout SeededGenerator) {
    now += Self.stepMilliseconds
    let root = Int.random(in: 0...1, using: &generator)
    let key = Bytes("k\(Int.random(in: 0..<60, using: &generator))")
    switch Int.random(in: 0..<100, using: &generator) {
    case 0: pins.formSymmetricDifference([key])
    case 1..<4: otherBytes = .random(in: 0...3_200, using: &generator)
    case 4..<50:
      files[root][key]?.usedAt = now
      ledgers[root].noteUse(of: key, at: now)
    default:
      let bytes = Int64.random(in: 1...200, using: &generator)
      files[root][key] = File(bytes: bytes, usedAt: now)
      let entry = FolderEntry(key.array, times: FileTimes(modified: now, accessed: now, changed: now))
      ledgers[root].weigh(key, entry, bytes: bytes, isStuck: false)
    }
  }

  /// Returns the files that it has deleted in each root, and whether the plan has called the minimum unreachable.
  mutating func keepSpace() -> (deleted: [[File]], isUnreachable: Bool) {
    let stores = ledgers.map { ledger in
      var store = SpacePlan.Store()
      store.sizeLimit = limit
      store.missing.diskBytes = missingBytes
      ledger.fill(&store, now: now, isPinned: pins.contains)
      return store
    }
    let plan = SpacePlan(for: stores, now: now)
    var deleted: [[File]] = [[], []]
    for root in 0...1 {
      for key in ledgers[root].victims(of: plan.decisions[root], in: stores[root], now: now, isPinned: pins.contains) {
        #expect(!pins.contains(key))
        if let file = files[root].removeValue(forKey: key) { deleted[root].append(file) }
        ledgers[root].remove(key)
      }
    }
    return (deleted, !plan.unreachable.isEmpty)
  }

  func oldestDeletableUse(in root: Int) -> Int64 {
    files[root].filter { !pins.contains($0.key) }.map(\.value.usedAt).min() ?? .max
  }
}

@Suite struct RootLedgerTests {
  @Test("A disk loses only what it lacks, the oldest of all its roots first", arguments: 0..<20 as Range<UInt64>)
  func minimumFreeSpace(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var disk = SimulatedDisk()
    var deletedCount = 0
    for _ in 0..<500 {
      disk.change(using: &generator)
      let missingBytes = disk.missingBytes
      let outcome = disk.keepSpace()
      let deleted = outcome.deleted.joined().sorted { $0.usedAt < $1.usedAt }
      deletedCount += deleted.count
      #expect(outcome.isUnreachable == (disk.missingBytes > 0))
      guard let newest = deleted.last else { continue }
      #expect(deleted.dropLast().reduce(0) { $0 + $1.bytes } < missingBytes)
      #expect(newest.usedAt < min(disk.oldestDeletableUse(in: 0), disk.oldestDeletableUse(in: 1)))
      if outcome.isUnreachable { #expect(disk.now - newest.usedAt >= FreeSpaceFloor.sparedMilliseconds) }
    }
    #expect(deletedCount > 50)
  }

  @Test("A size limit holds in each root, and the minimum age up to the hard mark", arguments: 0..<20 as Range<UInt64>)
  func sizeLimit(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var disk = SimulatedDisk()
    let minAge = Int64(seed) * 3 * SimulatedDisk.stepMilliseconds
    let limit = SizeLimit(highBytes: 1_200, lowBytes: 1_000, hardBytes: 1_400, minAgeMilliseconds: minAge)
    disk.limit = limit
    for _ in 0..<500 {
      disk.change(using: &generator)
      disk.otherBytes = 0
      let before = [0, 1].map(disk.bytes(in:))
      for (root, deleted) in disk.keepSpace().deleted.enumerated() {
        #expect(disk.bytes(in: root) <= limit.hardBytes && disk.ledgers[root].totalBytes == disk.bytes(in: root))
        let hasOldFiles = disk.oldestDeletableUse(in: root) <= disk.now - minAge
        if hasOldFiles { #expect(disk.bytes(in: root) <= limit.highBytes) }
        guard let newest = deleted.map(\.usedAt).max() else { continue }
        #expect(before[root] > (disk.now - newest < minAge ? limit.hardBytes : limit.highBytes))
        #expect(newest < disk.oldestDeletableUse(in: root))
      }
    }
  }
}

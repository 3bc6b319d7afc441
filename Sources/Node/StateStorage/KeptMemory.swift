import CLMDB
import FreedMemory
import Glibc
import LogStorage

/// The memory that LMDB keeps of past commits, and how much of it is still needed.
///
/// LMDB changes copies of pages, and keeps their memory for the next commit until the file is closed: up to 512 MiB after
/// a storm.
struct KeptMemory: Sendable {
  /// One round frees so much, and so much always stays.
  static let bytesPerRound: Int64 = 2 << 20
  /// Less is kept for good.
  private static let largeBytes: Int64 = 16 << 20

  private var keptBytes: Int64 = 0
  private var neededBytes: Int64 = 0

  /// - Parameter changedBytes: of the pages that a commit has written.
  mutating func note(changedBytes: Int64) {
    keptBytes = max(keptBytes, changedBytes)
    neededBytes = max(neededBytes, changedBytes)
  }

  /// Whether later calls of `takeRounds` may return more than 0.
  var isLarge: Bool { keptBytes >= Self.largeBytes }

  /// The rounds that free what no commit since the last call has needed.
  mutating func takeRounds() -> Int {
    let rounds = isLarge ? max(0, (keptBytes - neededBytes) / Self.bytesPerRound - 1) : 0
    keptBytes -= rounds * Self.bytesPerRound
    neededBytes = 0
    return Int(rounds)
  }
}

extension StateEngine {
  /// Gives back the memory of large commits when no later one has needed it. Call it from time to time on the committing
  /// thread. Returns whether the next call may find more.
  package func releaseMemory() -> Bool {
    living.withLock { living in
      guard var now = living else { return false }
      let rounds = now.memory.takeRounds()
      living = now
      if rounds > 0 { now.environment.releaseMemory(rounds: rounds) }
      return now.memory.isLarge
    }
  }
}

extension Environment {
  private static let recordBytes = 2_000
  /// Two such records fill a page of 4 KiB.
  private static let recordsPerRound = Int(KeptMemory.bytesPerRound) / 2_048

  /// `releaseMemory()` relies on the insides of LMDB 0.9. With another version, the memory stays.
  private static let isKnownVersion: Bool = {
    var major: Int32 = 0
    var minor: Int32 = 0
    var patch: Int32 = 0
    mdb_version(&major, &minor, &patch)
    return major == 0 && minor == 9 && patch >= 24
  }()

  fileprivate func releaseMemory(rounds: Int) {
    guard Self.isKnownVersion else { return }
    defer { FreedMemory.giveBack() }
    do throws(LMDBFailure) {
      try FaultGuard.inside(faultMessage) { () throws(LMDBFailure) in
        for _ in 0..<rounds { try releaseMemory() }
      }
    } catch {
      // Nothing has changed, and the memory stays for the next commit. That also reports what is wrong with the file.
    }
  }

  /// LMDB has no call for this. But it frees a page's memory when a transaction within another one has changed the same
  /// page. So one transaction fills new pages, a second one within it changes them, and the first one is aborted:
  /// nothing reaches the file.
  private func releaseMemory() throws(LMDBFailure) {
    let outer = try begin(writing: true)
    defer { outer.abort() }
    try write(in: outer, every: 1, MDB_APPEND)
    let inner = try begin(writing: true, inside: outer)
    do throws(LMDBFailure) { try write(in: inner, every: 2, 0) } catch {
      inner.abort()
      throw error
    }
    try inner.commit()
  }

  /// Writes records behind the last version.
  private func write(in transaction: Transaction, every step: Int, _ flags: Int32) throws(LMDBFailure) {
    let cursor = try transaction.openCursor(.versions)
    defer { cursor.close() }
    let record = [UInt8](repeating: 0, count: Self.recordBytes)
    try record.withRawBytes { (record) throws(LMDBFailure) in
      for number in stride(from: Self.recordsPerRound, to: 0, by: -step) {
        try cursor.put(UInt64.max - UInt64(number), record, flags)
      }
    }
  }
}

import Primitives
import SidecarCore

/// Finds what the chronicle knows about one entry. Blocks are added in the order in which they were written.
package struct ChronicleSearch: Sendable {
  private let hash: UInt64
  /// Records that are older are forgotten, although they are still in the file.
  private let oldestSeconds: UInt32
  package private(set) var records: [ChronicleRecord] = []
  /// The entries that were registered with a reference to this one.
  package private(set) var referrers: Set<Bytes> = []
  /// The subscribers that have acknowledged the last eviction, and by when.
  package private(set) var acknowledgements: [String: UInt32] = [:]
  /// When the first block begins.
  package private(set) var begunAtSeconds: UInt32?
  private var eviction: (epoch: UInt32, sequence: UInt64)?

  private static let maxRecords = 200
  private static let maxReferrers = 100

  /// What ended before this time is forgotten; nil if nothing has been written yet.
  package var rememberedSince: Int64? { begunAtSeconds.map { Int64(max($0, oldestSeconds)) * 1_000 } }

  package init(_ key: Bytes, oldestSeconds: UInt32) {
    hash = KeyMark.stableHash(key)
    self.oldestSeconds = oldestSeconds
  }

  package mutating func add(_ block: ChronicleBlock) {
    begunAtSeconds = begunAtSeconds ?? block.begunAtSeconds
    // Acknowledgements have the hash 0.
    guard block.contains(hash) || (eviction != nil && block.contains(0)) else { return }
    block.forEach { record in
      if record.atSeconds < oldestSeconds { return }
      switch record.event {
      case .acknowledged(let subscriber, let through):
        guard let eviction, eviction.epoch == block.epoch, through >= eviction.sequence else { return }
        acknowledgements[subscriber] = acknowledgements[subscriber] ?? record.atSeconds
      case .registered(_, _, let key?, let refs) where record.hash != hash && refs.contains(hash):
        if referrers.count < Self.maxReferrers { referrers.insert(key) }
      case _ where record.hash == hash: take(record, epoch: block.epoch)
      default: break
      }
    }
  }

  /// A subscriber that began at `start` has passed every earlier eviction without getting it.
  package mutating func noteStart(_ start: UInt64, of subscriber: String) {
    if let eviction, start > eviction.sequence { acknowledgements[subscriber] = nil }
  }

  private mutating func take(_ record: ChronicleRecord, epoch: UInt32) {
    records.append(record)
    if records.count > Self.maxRecords { records.removeFirst() }
    guard case .evicted(_, _, let sequence, _, _) = record.event else { return }
    eviction = (epoch, sequence)
    acknowledgements = [:]
  }
}

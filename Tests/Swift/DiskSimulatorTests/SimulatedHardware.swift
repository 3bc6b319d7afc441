import DeliveryCore
import Primitives
import SidecarCore

struct Blob {
  var bytes: Int64
  var writtenAt: Int64
  /// The last use on this machine.
  var usedAt: Int64
  /// The last use of any entry that has ever referred to it.
  var neededAt: Int64 = 0
  var isOpen = false
  /// It has a second name in a job's folder, which no scan has seen.
  var isLinkedIntoJob = false
}

final class SimulatedDisk {
  static let totalBytes: Int64 = 8_000
  static let totalInodes: Int64 = 100

  let id: String
  var stores: [SimulatedStore] = []
  /// The files of other programs.
  var otherBytes: Int64 = 0
  var otherInodes: Int64 = 0

  init(id: String) { self.id = id }

  var trash: [Blob] { stores.flatMap(\.trash) }
  var trashBytes: Int64 { trash.reduce(0) { $0 + $1.bytes } }
  /// The trash counts as free.
  var availableBytes: Int64 {
    stores.reduce(Self.totalBytes - otherBytes) { $0 - $1.bytes - $1.buildCacheBytes - $1.strayBytes }
  }
  var availableInodes: Int64 {
    stores.reduce(Self.totalInodes - otherInodes) { $0 - Int64($1.blobs.count + $1.buildCache.count) }
  }
  var freeBytes: Int64 { availableBytes - trashBytes }
  var freeInodes: Int64 { availableInodes - Int64(trash.count) }

  /// `share` is 1 for the minimum, and 2 for its hard mark.
  func lacks(_ resource: DiskResource, under policy: CachePolicy, share: Int64 = 1) -> Bool {
    let floor = resource.floor(of: policy)?.bytes(ofDisk: resource == .bytes ? Self.totalBytes : Self.totalInodes)
    return (resource == .bytes ? availableBytes : availableInodes) < (floor ?? 0) / share
  }

  func isBelowHardMark(under policy: CachePolicy) -> Bool {
    DiskResource.allCases.contains { lacks($0, under: policy, share: 2) }
  }

  func isShort(under policy: CachePolicy) -> Bool { DiskResource.allCases.contains { lacks($0, under: policy) } }
}

/// The blobs of one cache on one machine.
final class SimulatedStore {
  enum Kind: CaseIterable {
    case watchedFolder
    /// Its uses are reported to the sidecar.
    case loggedFolder
    case engine
  }

  static let holdMilliseconds: Int64 = 30_000

  let cache: String
  let kind: Kind
  let root: String
  unowned let disk: SimulatedDisk
  var blobs: [Bytes: Blob] = [:]
  var trash: [Blob] = []
  var buildCache: [BuildCache.Record] = []
  /// Files in the folder that are not entries, such as those of broken uploads.
  var strayBytes: Int64 = 0
  /// Since when a tool holds the lock of the whole folder.
  var lockedAt: Int64?

  init(cache: String, kind: Kind, on disk: SimulatedDisk) {
    self.cache = cache
    self.kind = kind
    self.disk = disk
    root = "\(disk.id)/\(cache)"
  }

  var bytes: Int64 { blobs.values.reduce(0) { $0 + $1.bytes } }
  var buildCacheBytes: Int64 { buildCache.reduce(0) { $0 + $1.bytes } }

  func isUndeletable(_ blob: Blob, at now: Int64) -> Bool {
    blob.isOpen || kind == .engine && now - blob.usedAt < Self.holdMilliseconds
  }

  func isOlderThanLock(_ blob: Blob) -> Bool { blob.usedAt < lockedAt ?? .max }

  func prunableBuildCache(at now: Int64) -> [BuildCache.Record] {
    buildCache.filter { now - $0.usedAtMilliseconds >= Self.holdMilliseconds }
  }

  var measurement: JanitorReport.Disk {
    var measured = JanitorReport.Disk(
      id: disk.id, freeBytes: disk.freeBytes, totalBytes: SimulatedDisk.totalBytes,
      trashBytes: trash.reduce(0) { $0 + $1.bytes })
    measured.inodes = JanitorReport.Inodes(
      free: disk.freeInodes, total: SimulatedDisk.totalInodes, trash: Int64(trash.count), perEntry: 1)
    return measured
  }
}

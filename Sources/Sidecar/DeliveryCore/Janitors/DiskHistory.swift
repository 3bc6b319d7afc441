import Primitives
import SidecarCore

/// The disk in a server's recent reports for one cache. The caches of a server are measured at different moments, so two of them
/// can be compared only by what both have seen at about the same time.
struct DiskHistory: Hashable, Sendable {
  private struct Sighting: Hashable {
    let toldAtMilliseconds: Int64
    let disk: JanitorReport.Disk
  }

  /// That is more than a callback measures while a report is fresh.
  private static let maxSightings = 200
  /// Some file systems change their total size a little with each write.
  private static let sameSizeDivisor: Int64 = 100

  /// The oldest is the first.
  private var sightings: [Sighting] = []

  mutating func add(_ disk: JanitorReport.Disk, at now: Int64) {
    if sightings.count == Self.maxSightings { sightings.removeFirst() }
    sightings.append(Sighting(toldAtMilliseconds: now, disk: disk))
  }

  /// Two volumes often have the same size, so their free space has to agree too, within the margin of the larger minimum.
  func isOfSameDisk(as other: DiskHistory, by resource: DiskResource, floors: [FreeSpaceFloor]) -> Bool {
    guard let own = sightings.last?.disk, let theirs = other.sightings.last?.disk,
      abs(own.totalBytes - theirs.totalBytes) <= own.totalBytes / Self.sameSizeDivisor
    else { return false }
    guard let total = own.room(for: resource)?.total, let ownFree = free(resource, beside: other),
      let theirFree = other.free(resource, beside: self)
    else { return true }
    let gap = max(ownFree.lowerBound, theirFree.lowerBound) - min(ownFree.upperBound, theirFree.upperBound)
    let minimum = floors.map { $0.bytes(ofDisk: total) }.max() ?? 0
    return gap <= minimum / DiskBook.slackShare
  }

  /// The other's last measurement was made between its last two reports. This is the free space from before that time on, and
  /// at least in the last two reports.
  private func free(_ resource: DiskResource, beside other: DiskHistory) -> ClosedRange<Int64>? {
    guard let begin = other.sightings.suffix(2).first?.toldAtMilliseconds else { return nil }
    let laterCount = sightings.reversed().prefix { $0.toldAtMilliseconds > begin }.count
    let values = sightings.suffix(max(2, laterCount + 1)).compactMap { $0.disk.room(for: resource)?.free }
    guard let least = values.min(), let most = values.max() else { return nil }
    return least...most
  }
}

import Primitives
import SidecarCore

/// Finds the limits on space that a store does not keep, whoever decides about them and whatever is in the way. It goes by
/// measurements alone. Times are on a monotonic clock.
package struct LimitWatch: Sendable {
  package struct Measurement: Sendable {
    package var disk: JanitorReport.Disk?
    /// What counts towards the size limit.
    package var countedBytes: Int64
    /// See `OwnSpace.trustsOrderOfUse`.
    package var trustsOrderOfUse = true
    /// The last plan could not reach the minimum, so there is nothing to wait for.
    package var isOutOfReach = false

    package init(disk: JanitorReport.Disk?, countedBytes: Int64) {
      self.disk = disk
      self.countedBytes = countedBytes
    }
  }

  private enum Limit: CaseIterable {
    case freeSpace, freeInodes, size
  }

  private struct Excess {
    let sinceMilliseconds: Int64
    var sentence: String
    var isFault: Bool
  }

  /// A limit that is exceeded for this long is a fault.
  package static let delayMilliseconds: Int64 = 10_000

  /// Begins the sentence about a disk that is short.
  package static let freeSpaceWords = "the minimum free space of"

  private var excesses: [Limit: Excess] = [:]
  private var disk: JanitorReport.Disk?

  /// The last measurement was above the hard mark of the size limit.
  package private(set) var isAboveHardMark = false

  package init() {}

  package var isExceeded: Bool { !excesses.isEmpty }
  package var hasFault: Bool { excesses.values.contains(where: \.isFault) }

  package mutating func take(_ measurement: Measurement, under policy: CachePolicy, at now: Int64) {
    disk = measurement.disk
    isAboveHardMark = measurement.countedBytes > policy.ownSize?.hardBytes ?? .max
    for limit in Limit.allCases {
      guard let sentence = Self.sentence(about: limit, measurement, policy) else {
        excesses[limit] = nil
        continue
      }
      let since = excesses[limit]?.sinceMilliseconds ?? now
      let isHopeless = measurement.isOutOfReach && limit != .size
      let isFault = isHopeless || now - since >= Self.delayMilliseconds
      excesses[limit] = Excess(sinceMilliseconds: since, sentence: sentence, isFault: isFault)
    }
  }

  /// Nil if the limit is kept.
  private static func sentence(about limit: Limit, _ measurement: Measurement, _ policy: CachePolicy) -> String? {
    switch limit {
    case .freeSpace:
      guard let floor = policy.freeSpace, let disk = measurement.disk else { return nil }
      let availableBytes = disk.freeBytes &+ disk.trashBytes
      guard availableBytes < floor.bytes(ofDisk: disk.totalBytes) else { return nil }
      let free = "\(Figures.bytes(disk.freeBytes)) of \(Figures.bytes(disk.totalBytes)) are free"
      return "\(freeSpaceWords) \(floor.shortText) is not kept: \(free)"
    case .freeInodes:
      guard let floor = policy.freeInodes, let inodes = measurement.disk?.inodes else { return nil }
      guard inodes.free &+ inodes.trash < floor.bytes(ofDisk: inodes.total) else { return nil }
      let free = "\(Figures.count(inodes.free)) of \(Figures.count(inodes.total)) are free"
      return "the minimum of \(floor.shortText) free inodes is not kept: \(free)"
    case .size:
      guard let marks = policy.ownSize else { return nil }
      let mayExceedHighMark = marks.minAgeMilliseconds > 0 || !measurement.trustsOrderOfUse
      let markBytes = mayExceedHighMark ? marks.hardBytes : marks.highBytes
      guard measurement.countedBytes > markBytes else { return nil }
      let counted = "\(Figures.bytes(measurement.countedBytes)) count towards it"
      return "the size limit of \(ByteSizeText.shortText(bytes: markBytes)) is not kept: \(counted)"
    }
  }

  /// `counted` are the holders that count towards the size limit, and `onDisk` all that are known on the disk.
  package func faults(of root: String, counted: [SpaceHolder], onDisk: [SpaceHolder]) -> [JanitorCensus.Notice] {
    Limit.allCases.compactMap { limit in
      guard let excess = excesses[limit], excess.isFault else { return nil }
      let ofDisk = disk.map { SpaceHolder.withOtherFiles(onDisk, on: $0) } ?? onDisk
      let list = SpaceHolder.list(limit == .size ? counted : ofDisk)
      let text = "\(root): \(excess.sentence). The space is held by \(list.text)"
      return JanitorCensus.Notice("fault", text, remedy: list.remedy)
    }
  }
}

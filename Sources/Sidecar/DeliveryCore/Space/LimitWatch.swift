import Primitives
import SidecarCore
import SpaceRule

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
    /// Nil between the minimum of free space and its hard mark.
    let seriousSinceMilliseconds: Int64?
    let sentence: String
    /// Nil while the janitor may still mend it.
    var mark: String?
  }

  /// A limit that is exceeded for this long is reported.
  package static let delayMilliseconds: Int64 = 10_000

  /// Begins the sentence about a disk that is short.
  package static let freeSpaceWords = "the minimum free space of"

  private var excesses: [Limit: Excess] = [:]
  private var disk: JanitorReport.Disk?

  /// The last measurement was above the hard mark of the size limit.
  package private(set) var isAboveHardMark = false

  package init() {}

  package var isExceeded: Bool { !excesses.isEmpty }
  /// The mark of each limit's notice; nil for a limit without one.
  package var marks: [String?] { Limit.allCases.map { excesses[$0]?.mark } }

  package mutating func take(_ measurement: Measurement, under policy: CachePolicy, at now: Int64) {
    disk = measurement.disk
    isAboveHardMark = measurement.countedBytes > policy.ownSize?.hardBytes ?? .max
    for limit in Limit.allCases {
      guard let sentence = Self.sentence(about: limit, measurement, policy) else {
        excesses[limit] = nil
        continue
      }
      let isSerious = Self.isSerious(limit, measurement, policy)
      var excess = Excess(
        sinceMilliseconds: excesses[limit]?.sinceMilliseconds ?? now,
        seriousSinceMilliseconds: isSerious ? excesses[limit]?.seriousSinceMilliseconds ?? now : nil, sentence: sentence
      )
      let isHopeless = measurement.isOutOfReach && limit != .size
      func hasLasted(since: Int64) -> Bool { isHopeless || now - since >= Self.delayMilliseconds }
      if hasLasted(since: excess.sinceMilliseconds) { excess.mark = "note" }
      if let since = excess.seriousSinceMilliseconds, hasLasted(since: since) { excess.mark = "fault" }
      excesses[limit] = excess
    }
  }

  private static func isSerious(_ limit: Limit, _ measurement: Measurement, _ policy: CachePolicy) -> Bool {
    switch limit {
    case .freeSpace:
      guard let floor = policy.freeSpace, let disk = measurement.disk else { return false }
      return disk.freeWithTrashBytes < floor.hardMark(ofDisk: disk.totalBytes)
    case .freeInodes:
      guard let floor = policy.freeInodes, let inodes = measurement.disk?.inodes else { return false }
      return inodes.freeWithTrash < floor.hardMark(ofDisk: inodes.total)
    case .size: return true
    }
  }

  /// Nil if the limit is kept.
  private static func sentence(about limit: Limit, _ measurement: Measurement, _ policy: CachePolicy) -> String? {
    switch limit {
    case .freeSpace:
      guard let floor = policy.freeSpace, let disk = measurement.disk else { return nil }
      guard disk.freeWithTrashBytes < floor.bytes(ofDisk: disk.totalBytes) else { return nil }
      let free = "\(Figures.bytes(disk.freeBytes)) of \(Figures.bytes(disk.totalBytes)) are free"
      return "\(freeSpaceWords) \(floor.shortText) is not kept: \(free)"
    case .freeInodes:
      guard let floor = policy.freeInodes, let inodes = measurement.disk?.inodes else { return nil }
      guard inodes.freeWithTrash < floor.bytes(ofDisk: inodes.total) else { return nil }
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
  package func notices(about root: String, counted: [SpaceHolder], onDisk: [SpaceHolder]) -> [JanitorCensus.Notice] {
    Limit.allCases.compactMap { limit in
      guard let excess = excesses[limit], let mark = excess.mark else { return nil }
      let ofDisk = disk.map { SpaceHolder.withOtherFiles(onDisk, on: $0) } ?? onDisk
      let list = SpaceHolder.list(limit == .size ? counted : ofDisk)
      let text = "\(root): \(excess.sentence)" + (list.text.isEmpty ? "" : ". The space is held by \(list.text)")
      let rule = excess.seriousSinceMilliseconds == nil ? "\(SpacePlan.ruleForRecentEntries); " : ""
      return JanitorCensus.Notice(mark, text, remedy: rule + list.remedy)
    }
  }
}

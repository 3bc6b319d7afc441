/// Says when a folder should be scanned early, because what is kept in it may have grown. The kernel reports only
/// entries, and nothing at all from a folder that is left out.
package struct KeptGrowth: Sendable {
  /// These scans take at most a hundredth of the time.
  private static let restShare: Int64 = 100
  private static let minPauseMilliseconds: Int64 = 2_000
  /// A change by less than this part of the limit can wait for the usual scan.
  private static let limitShare: Int64 = 16

  private var isScanWanted = false
  private var otherBytesAtScan: Int64?

  package init() {}

  package mutating func noteArrival() { isScanWanted = true }

  /// `otherBytes` is what fills the disk apart from the entries.
  package mutating func measured(otherBytes: Int64, limitBytes: Int64) {
    let before = otherBytesAtScan ?? otherBytes
    otherBytesAtScan = before
    if abs(otherBytes - before) > limitBytes / Self.limitShare { isScanWanted = true }
  }

  package mutating func beginScan() { self = KeptGrowth() }

  /// Nil if no early scan is wanted.
  package func pauseMilliseconds(afterScanOf milliseconds: Int64) -> Int64? {
    isScanWanted ? max(Self.minPauseMilliseconds, Self.restShare * milliseconds) : nil
  }
}

import DeliveryCore
import HostSupport

/// The sidecar, for a janitor in the same process. The calls may block.
package protocol JanitorHost {
  var link: FolderLink { get }
  /// The wall time since which no process has watched the folder; nil unless that time is to count as idle time.
  var downSince: Int64? { get }
  /// Whether the machine was off for that time.
  var wasOff: Bool { get }
  /// Nil unless the sidecar is attached to a cluster.
  var localDisks: LocalDisks? { get }
  /// Whether an attached sidecar has given up on the cluster for now.
  var isCutOff: Bool { get }

  func note(_ tracking: FolderMonitor.Tracking)
  func answer(_ request: FolderRequest) throws(IndexClient.Failure) -> FolderAnswer
  /// Visits the keys of the entries with the revisions of their last changes, until `body` returns false. It reads no record, and
  /// takes a tenth of a second for a million keys. Returns the store's revision; nil if the store is not in this process.
  func forEachKey(_ body: (_ key: UnsafeBufferPointer<UInt8>, _ modRevision: Int64) -> Bool) -> Int64?
  /// Returns the bytes that the policy keeps free.
  func take(_ report: JanitorReport) -> Int64?
}

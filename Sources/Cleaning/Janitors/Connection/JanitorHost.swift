import DeliveryCore
import HostSupport
import Primitives
import SidecarCore

/// What the sidecar has to know of the uses that the kernel or a container engine reports.
package enum UseTracking: Sendable {
  /// Every use is reported from now on, unless there is a fault.
  case state(HearingFault?)
  case uses(count: Int, latest: Bytes)
  case overflow
  case scanned
  /// The first scan has found every use of the time in which nothing watched.
  case caughtUp
}

/// The channel from a janitor to the sidecar in the same process. The sidecar takes lines and requests in the order in which
/// they were sent.
package protocol JanitorHost {
  var link: JanitorLink { get }
  var localDisks: LocalDisks { get }
  /// Whether other machines may have blobs of the cache.
  var mayHaveOtherRoots: Bool { get }
  /// Whether the sidecar has given up on the cluster for now.
  var isCutOff: Bool { get }
  /// The wall time since which no process has watched the folder; nil unless that time is to count as idle time.
  var downSince: Int64? { get }
  /// Whether the machine was off for that time.
  var wasOff: Bool { get }
  /// Whether the sidecar is attached to a cluster, and has no store.
  var isAttached: Bool { get }
  var runningJobs: RunningJobs { get }

  /// Begins a connection for the event protocol.
  func connect() -> any JanitorLines
  func note(_ tracking: UseTracking)
  /// It does not wait.
  func send(_ request: JanitorRequest, answering sent: StoreRequest)
  /// Whether the sidecar has just opened this entry's file itself, for the setting `refs`.
  func hasOpened(_ key: Bytes) -> Bool
  /// Like `hasOpened`, but that opening then explains no further use.
  func claimsOpening(of key: Bytes) -> Bool
  /// Counts the sidecar's openings whose events the kernel has queued.
  var endedOpenings: Int { get }
  /// Takes a value of `endedOpenings`. None of those openings explains a further use.
  func forgetOpenings(through count: Int)
  /// The sidecar calls `recorder` before it reads an entry's file, and the result of that call afterwards. Nil ends that.
  func recordReads(with recorder: (@Sendable (_ key: Bytes) -> (@Sendable () -> Void)?)?)
  /// Adds the pins and the hits that this process has in memory.
  func completed(_ standings: Standings) -> Standings
  /// Visits the keys of the entries with the revisions of their last changes, until `body` returns false. It reads no record, and
  /// takes a tenth of a second for a million keys. Returns the store's revision; nil if the store is not in this process.
  func forEachKey(_ body: (_ key: UnsafeBufferPointer<UInt8>, _ modRevision: Int64) -> Bool) -> Int64?
  /// Returns the bytes that the policy keeps free. Call it only when the sidecar has answered all lines.
  func take(_ report: JanitorReport) -> Int64?
}

extension JanitorHost {
  /// What to do when another janitor has the name of the one for this `root` or `engine`.
  package func remedyForSecondJanitor(of setting: String) -> String {
    if isAttached { return "another sidecar may have this one's name: give each its own `name`" }
    return """
      stop the other janitor: a cache with `\(setting)` runs its own janitor; if each member has its own \(setting), \
      set scope=node
      """
  }
}

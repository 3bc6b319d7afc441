import CacheSidecar
import DeliveryCore
import HostSupport
import SidecarCore
import SidecarServer

/// What the janitor of a `root` or an `engine` needs of the sidecar in its process.
package protocol HostingSidecar: Sendable {
  var target: any HookTarget { get }
  /// How long evictions wait for the janitor when it is away; nil: until it is forgotten.
  var janitorPatienceMilliseconds: Int64? { get }
  /// See `JanitorHost`.
  var isCutOff: Bool { get }

  func leavesSpaceToJanitors(of cache: SidecarCache) -> Bool
  func connect(waking wakeup: Wakeup) -> DirectConnection
  /// The name with which the janitor subscribes.
  func janitorName(of cache: SidecarCache) -> String
  func liveBytes(of cache: SidecarCache) -> Int64
  /// See `JanitorHost.downSince`.
  func downSince(of cache: SidecarCache) -> Int64?
  /// Returns the bytes that the policy keeps free. Must not wait.
  func take(_ report: JanitorReport, of cache: SidecarCache) -> Int64?
  /// See `JanitorHost.forEachKey`.
  func forEachKey(of cache: SidecarCache, _ body: (UnsafeBufferPointer<UInt8>, Int64) -> Bool) -> Int64?
  /// Must not wait.
  func take(_ census: JanitorCensus, of cache: SidecarCache) -> JanitorAnswer
  func answer(_ request: JanitorRequest, about cache: SidecarCache) async throws(SidecarStoreError) -> JanitorAnswer
}

import HostSupport
import SidecarCore
import Synchronization

extension SidecarClock {
  /// Waits until the limits of these caches have to be checked again.
  func pause(beforeLimitsOf caches: some Sequence<SidecarCache>, isHurried: Bool = false) async throws {
    let isHurried = isHurried || caches.contains { $0.janitor?.isHurried.load(ordering: .relaxed) == true }
    if isHurried { try await pause(FillRate.hurriedMilliseconds) } else { try await pauseUntilTick() }
  }
}

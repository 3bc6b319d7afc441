import AdapterCore
import EngineAPI
import HostSupport
import Janitors

/// Keeps the images of a cache with an `engine`, inside the sidecar's process.
extension JanitorProgram {
  /// The person who has started `leasehold watch`.
  package protocol EngineOwner: Sendable {
    var wantsEnginePreview: Bool { get }
    var jointPreview: JointPreview { get }
    func show(_ preview: EnginePreview, wasWanted: Bool)
    /// Whether anything may be removed. It is asked again until it says yes, and must not wait.
    func agrees() -> Bool
  }

  private static let answerPollMilliseconds: Int64 = 200
  private static let restartMilliseconds: Int64 = 2_000

  package func run(
    engine address: EngineAddress, _ settings: EngineSettings, in host: any JanitorHost, owner: (any EngineOwner)?,
    _ control: Control
  ) {
    let monitor = EngineMonitor(address, settings, host: host, control)
    monitor.faultsOfSetUp = noticesOfAbsentFolders
    defer { monitor.finish() }
    func tick(atLeastEveryMilliseconds longest: Int64 = .max, until isReached: () -> Bool) -> Bool {
      while !control.isStopped() {
        monitor.tick()
        if isReached() { return true }
        host.link.wakeup.wait(atMostMilliseconds: min(longest, monitor.idleMilliseconds))
      }
      return false
    }
    if let owner {
      var forecast: EngineForecast?
      let isWanted = owner.wantsEnginePreview
      if !isWanted { owner.jointPreview.pass(cache) }
      func isReady() -> Bool {
        guard isWanted else { return true }
        if forecast == nil {
          monitor.attempt { () throws(EngineMonitor.Failure) in
            forecast = try EngineForecast(monitor, owner.jointPreview)
          }
        }
        return forecast?.takeOutcome() == true
      }
      func hasShown() -> Bool {
        guard monitor.isHearing, isReady() else { return false }
        return monitor.attempt { () throws(EngineMonitor.Failure) in
          owner.show(try EnginePreview(monitor, forecast: forecast), wasWanted: isWanted)
        }
      }
      guard tick(atLeastEveryMilliseconds: Self.answerPollMilliseconds, until: hasShown) else { return }
      guard tick(atLeastEveryMilliseconds: Self.answerPollMilliseconds, until: owner.agrees) else { return }
    }
    monitor.mayEvictForSpace = true
    guard tick(until: { !settings.isDryRun }) else { return }
    while !control.isStopped() {
      do { try run(EngineJanitor(cache: cache, monitor), in: host, control) } catch {
        let remedy = host.remedyForSecondJanitor(of: "engine")
        monitor.finish()
        host.note(.state(.folder(reason: error.description, remedy: remedy)))
        host.link.wakeup.wait(atMostMilliseconds: Self.restartMilliseconds)
      }
    }
  }
}

import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import SidecarCore

/// Keeps the folder of a cache with a `root`, inside the sidecar's process.
extension JanitorProgram {
  /// The person who has started `leasehold watch`.
  package protocol Owner: Sendable {
    var jointPreview: JointPreview { get }
    /// What the owner has to type to agree to further deletions.
    var agreeCommand: String { get }
    /// `isFirst`: no janitor has worked in this folder before.
    func wantsPreview(isFirst: Bool) -> Bool
    /// If no preview was wanted, only its summary is valid.
    func show(_ preview: FolderPreview, wasWanted: Bool)
    /// Whether files may be deleted. It is asked again until it says yes, and must not wait.
    func agrees() -> Bool
    /// Says why the folder that is at the path now is not the one that the owner has agreed to; nil if it is.
    func objection(to root: FolderRoot) -> FolderError?
  }

  private static let pollMilliseconds: Int64 = 200
  private static let retryMilliseconds: Int64 = 2_000

  /// After an error it starts again, and nothing expires meanwhile.
  package func run(in host: any JanitorHost, owner: (any Owner)?, _ control: Control) {
    while !control.isStopped() {
      var remedy = "check that the cache's root is the right folder, and that this user may read and write it"
      do throws(JanitorError) {
        let folder: CacheFolder
        do throws(FolderError) {
          folder = try CacheFolder(self.folder, judgementFile: judgementFile)
          folder.home = HomeDisk(of: folder.root, file: mountFile)
          if !isDryRun, let closure = folder.root.closure { throw folder.home?.fault(in: closure.path) ?? closure }
        } catch {
          remedy = error.remedy ?? self.remedy(forUnopenedRoot: error) ?? remedy
          throw .directory(error.path, error.reason)
        }
        guard let objection = owner?.objection(to: folder.root) else { return try keep(folder, host, owner, control) }
        host.note(.state(.folder(reason: objection.description, remedy: objection.remedy ?? "")))
      } catch {
        if case .directory(_, let reason) = error { remedy = DiskRemedy.text(for: reason) ?? remedy }
        if case .subscription = error {
          remedy = host.remedyForSecondJanitor(of: "root")
        }
        host.note(.state(.folder(reason: error.description, remedy: remedy)))
      }
      let end = monotonicMilliseconds() + Self.retryMilliseconds
      while monotonicMilliseconds() < end, !control.isStopped() {
        host.link.wakeup.wait(atMostMilliseconds: end - monotonicMilliseconds())
      }
    }
  }

  private func remedy(forUnopenedRoot error: FolderError) -> String? {
    if let remedy = mountFile?.remedyForMissingDisk(of: folder.root) { return remedy }
    return error.reason == describe(EACCES) ? rightsRemedy(for: folder.root) : nil
  }

  private func keep(_ folder: CacheFolder, _ host: any JanitorHost, _ owner: (any Owner)?, _ control: Control)
    throws(JanitorError)
  {
    while !host.runningJobs.isKnown, !control.isStopped() {
      host.link.wakeup.wait(atMostMilliseconds: Self.pollMilliseconds)
    }
    folder.isMountedByContainer = host.runningJobs.isMounted
    let isFirst = !RootGuard.hasBeenKept(folder.root.path)
    folder.judge()
    let besidePrograms = host.link.rules().policy.hasLimitOnSpace ? folder.judgementBesidePrograms : nil
    if isFirst, let besidePrograms { folder.adopt(unstored: besidePrograms) }
    if let owner { folder.objection = owner.objection }
    var janitor = try Janitor(self, folder, host: host, report: control.report)
    let monitor = janitor.monitor
    // Without an owner, nobody can agree to the first deletions, so the files that are there then count as new.
    if isFirst { monitor.age = owner == nil && !isDryRun ? .new : .byUse }
    if !isFirst, folder.home?.hasArrived == true { monitor.age = .new }
    monitor.hasOwner = owner != nil
    if !isFirst, besidePrograms != nil { monitor.status.agreeCommand = owner?.agreeCommand }
    if owner == nil { monitor.status.isOfServer = true }
    monitor.wantsPreview = owner?.wantsPreview(isFirst: isFirst) ?? false
    defer { monitor.finish() }
    monitor.mayEvictForSpace = owner == nil || isDryRun
    var hasShownPreview = false
    // Where no question is asked, a disk that is short need not wait for the end of the first scan.
    let needsNoAnswer = owner == nil || !isFirst && !monitor.wantsPreview
    func tick(until isReached: () -> Bool) throws(JanitorError) -> Bool {
      while !control.isStopped() {
        if needsNoAnswer, !isDryRun, monitor.isShort { try janitor.beginDeleting() }
        janitor.keepHouse()
        if isReached() { return true }
        let maySleep = isDryRun && hasShownPreview
        let time = max(Self.pollMilliseconds, maySleep ? monitor.idleMilliseconds ?? 0 : 0)
        if !janitor.hasUrgentWork { host.link.wakeup.wait(atMostMilliseconds: time) }
      }
      return false
    }
    // The trash marks a folder whose first start is over, so it is made only afterwards, unless the disk is short.
    if isFirst || owner != nil {
      if !monitor.wantsPreview { owner?.jointPreview.pass(cache) }
      guard try tick(until: { monitor.result != nil }), var result = monitor.result else { return }
      let policy = host.link.rules().policy
      var outcome: SpaceForecast.Outcome?
      if var forecast = monitor.result?.forecast.take(), let joint = owner?.jointPreview {
        forecast.rankReferences(by: monitor)
        joint.add(forecast.space, of: policy, on: folder.disk)
        func hasOutcome() -> Bool {
          outcome = joint.outcome(for: cache)
          return outcome != nil
        }
        if !hasOutcome(), try !tick(until: hasOutcome) { return }
        guard let outcome else { return }
        forecast.name(victimsOf: outcome.decision, in: &result.report)
      }
      var preview = FolderPreview(result, of: folder, policy, step: remedyStep)
      preview.shortfall = outcome?.lackingBytes.map { Shortfall(resource: .bytes, amount: $0, root: folder.root.path) }
      owner?.show(preview, wasWanted: monitor.wantsPreview)
    }
    hasShownPreview = true
    func mayDelete() -> Bool { !isDryRun && owner?.agrees() != false }
    if !mayDelete(), try !tick(until: mayDelete) { return }
    monitor.storeJudgement()
    monitor.mayEvictForSpace = true
    try janitor.beginDeleting()
    try run(janitor, in: host, control)
  }
}

import AdapterCore
import DeliveryCore
import EngineAPI
import HostSupport
import Janitors
import Primitives
import SidecarCore

/// Puts the state of an engine into words, for `doctor`.
struct EngineStatus {
  typealias Notice = JanitorCensus.Notice

  /// Stopped containers are worth a note from this size on, or from this part of the disk.
  private static let muchBytes: Int64 = 1_000_000_000
  private static let muchShare: Int64 = 100
  private static let maxNames = 5

  var stoppedContainers: Notice?
  /// Why the last prune of the build cache has failed.
  var pruneFailure: String?
  private var census: JanitorCensus
  private var loggedRemedies: Set<String> = []

  init(_ address: EngineAddress, _ settings: EngineSettings) {
    census = JanitorCensus(root: address.description)
    census.process = LocalDisks.process
    census.adopts = true
    census.accountsForSpace = true
    census.isDryRun = settings.isDryRun
  }

  mutating func noteComparison(of ledger: EngineLedger, known: Int) {
    census.comparedAtMilliseconds = wallMilliseconds()
    census.entries = Int64(ledger.entries.count)
    census.bytes = ledger.entries.values.reduce(0) { $0 &+ $1.sizeBytes }
    census.known = Int64(known)
  }

  /// Looks for stopped containers that were made more than a TTL ago. Each holds what it has written, and its image.
  mutating func noteStopped(
    _ containers: [EngineContainer], of ledger: EngineLedger, disk: JanitorReport.Disk?, _ policy: CachePolicy
  ) {
    func imageBytes(_ id: String?) -> Int64 { id.flatMap { ledger.family.images[$0]?.sizeBytes } ?? 0 }
    let madeBeforeSeconds = (wallMilliseconds() - policy.ttlMilliseconds) / 1_000
    let old = containers.filter { !$0.isRunning && $0.createdSeconds < madeBeforeSeconds }
    let images = Set(old.map(\.image)).subtracting(containers.filter(\.isRunning).map(\.image))
    let bytes = old.reduce(0) { $0 &+ $1.ownBytes } &+ images.reduce(0) { $0 &+ imageBytes($1) }
    guard !old.isEmpty, bytes >= min(Self.muchBytes, (disk?.totalBytes ?? .max) / Self.muchShare) else {
      return stoppedContainers = nil
    }
    let largest = old.sorted { $0.ownBytes + imageBytes($0.image) > $1.ownBytes + imageBytes($1.image) }
    let names = largest.prefix(Self.maxNames).map(\.name).joined(separator: ", ")
    stoppedContainers = Notice(
      "note", "\(census.root): old stopped containers hold up to \(Figures.bytes(bytes)), with their images: \(names)",
      remedy: "Leasehold never removes a container: remove those that you do not need with `docker rm` or `podman rm`")
  }

  /// Returns the faults that the log has not had yet.
  mutating func takeNewFaults(among faults: [Notice]) -> [String] {
    defer { loggedRemedies = Set(faults.map(\.remedy)) }
    return faults.filter { !loggedRemedies.contains($0.remedy) }.map { "\($0.text); \($0.remedy)" }
  }

  func census(_ session: EngineMonitor.Session, refusals: [(name: String, reason: String)], _ policy: CachePolicy)
    -> JanitorCensus
  {
    var census = census
    census.notices = [Notice("well", "\(census.root): \(session.client.product)", remedy: "")]
    if let stoppedContainers { census.notices.append(stoppedContainers) }
    census.notices += refusals.sorted { $0.name < $1.name }.prefix(Self.maxNames).map {
      Notice(
        "note", "\(census.root): \($0.name) stays, because \($0.reason)", remedy: "it is tried again after its TTL")
    }
    if let pruneFailure {
      census.notices.append(
        Notice(
          "note", "\(census.root): the build cache is not pruned, because \(pruneFailure)",
          remedy: "see the container engine's log, or set build-cache=false"))
    }
    if session.disk == nil, policy.freeSpace ?? policy.freeInodes != nil {
      census.notices.append(
        Notice(
          "fault", "\(census.root): the minimum free space is not kept, because the disk of the images is not known",
          remedy: "name a folder on that disk with the setting engine-disk"))
    }
    return census
  }
}

import AdapterCore
import DeliveryCore
import EngineAPI
import HostSupport
import JanitorCore
import Janitors
import Primitives

/// Finds out what takes an engine's space. The engine is asked only while a limit is exceeded, or a person wants to know.
final class EngineHolders {
  private struct Measurement {
    let usage: EngineUsage
    /// By the container's ID. A log that this user cannot measure is missing.
    let logBytes: [String: Int64]
  }

  /// The engine measures all that it has for one answer. The pause after that is at least this long, and this multiple of
  /// the time that it took.
  private static let pauseMilliseconds: Int64 = 5_000
  private static let restShare: Int64 = 50
  private static let containerReason = "Leasehold never removes a container"

  private unowned let monitor: EngineMonitor
  private var last: Measurement?
  private var afterMeasurement = Pause()

  init(_ monitor: EngineMonitor) { self.monitor = monitor }

  /// If the engine fails, its space counts among the other files. The monitor reports that failure.
  private func measure() -> Measurement? {
    guard let client = monitor.session?.client else { return nil }
    guard afterMeasurement.isOver else { return last }
    let begun = Instant.steadyNow
    last = (try? client.waiting(atMostSeconds: EngineMonitor.measurementSeconds).usage()).map { usage in
      Measurement(usage: usage, logBytes: client.logBytes(ofContainers: usage.containers.map(\.name)))
    }
    afterMeasurement = Pause(afterWorkSince: begun, share: Self.restShare, atLeastMilliseconds: Self.pauseMilliseconds)
    return last
  }

  private var ledger: EngineLedger { monitor.ledger }

  private func name(ofContainer id: String) -> String { ledger.containers.first { $0.id == id }?.name ?? id }

  private func volumesWithoutEntries(in usage: EngineUsage) -> [EngineUsage.Item] {
    usage.volumes.filter { ledger.keys[.volume(name: $0.name)] == nil }
  }

  private var excludedImages: [(name: String, bytes: Int64, pattern: String)] {
    ledger.family.images.keys.compactMap { id in
      ledger.exclusion(of: .image(id: id)).map { (ledger.name(of: .image(id: id)), ledger.family.ownBytes(of: id), $0) }
    }
  }

  // MARK: For a limit that is not kept

  /// What takes space beside the entries.
  func holders(isExceeded: Bool) -> [SpaceHolder] {
    guard isExceeded, let measurement = measure() else { return [] }
    let usage = measurement.usage
    return [
      Self.holder(
        "volumes", volumesWithoutEntries(in: usage).map { ($0.name, $0.bytes) },
        remedy: "remove the volumes that you do not need, or name those that may be deleted with --volumes"),
      Self.holder(
        "files of containers", usage.containers.map { (name(ofContainer: $0.name), $0.bytes) },
        remedy: "\(Self.containerReason): remove those that you do not need with `docker rm` or `podman rm`"),
      Self.holder(
        "logs of containers", measurement.logBytes.map { (name(ofContainer: $0.key), $0.value) },
        remedy: "remove those containers, or limit their logs with the log option max-size"),
      Self.holder(
        "excluded images", excludedImages.map { ($0.name, $0.bytes) },
        remedy: "exclude fewer images, or relax the limit"),
      SpaceHolder(
        "build cache", bytes: usage.buildCache.ownBytes,
        remedy: "it is in use, held, or not pruned because of build-cache=false; see `docker buildx du`"),
    ]
  }

  private static func holder(_ what: String, _ items: [(name: String, bytes: Int64)], remedy: String) -> SpaceHolder {
    let largest = items.max { $0.bytes < $1.bytes }?.name ?? ""
    return SpaceHolder("\(what) (largest: \(largest))", bytes: items.reduce(0) { $0 &+ $1.bytes }, remedy: remedy)
  }

  // MARK: For the page and doctor

  func account() -> DiskAccount {
    var account = DiskAccount(root: monitor.address.description)
    account.disk = monitor.session?.disk?.measure().map {
      DiskAccount.Disk(id: $0.id, freeBytes: $0.freeBytes, totalBytes: $0.totalBytes)
    }
    addEntries(to: &account)
    guard let measurement = measure() else { return account }
    let usage = measurement.usage
    account.bytes = [
      .images: usage.imageBytes, .buildCache: usage.buildCache.ownBytes, .volumes: usage.volumes.ownBytes,
      .containers: usage.containers.ownBytes, .logs: measurement.logBytes.values.reduce(0, &+),
    ]
    account.kept += keptBesideEntries(measurement)
    account.candidates? += oldestBuildCache(in: usage).map { [$0] } ?? []
    return account
  }

  private func addEntries(to account: inout DiskAccount) {
    let now = wallMilliseconds()
    let obstacles = monitor.obstacles(isForSpace: true)
    let imageUses = ledger.lastKnownUses(ofImages: Set(ledger.family.images.keys), at: wallMilliseconds())
    var candidates: [DiskAccount.Next] = []
    for (key, entry) in ledger.entries {
      if let reason = obstacles[entry.thing]?.text ?? monitor.refusals[entry.thing] {
        account.kept.append(DiskAccount.Kept(.entry(Bytes(key)), bytes: entry.sizeBytes, because: reason))
        continue
      }
      let use = imageUses[Bytes(key)] ?? ledger.usedAt[entry.thing] ?? now
      candidates.append(
        DiskAccount.Next(.entry(Bytes(key)), bytes: entry.sizeBytes, idleMilliseconds: max(0, now - use)))
    }
    account.candidates = candidates
  }

  private func keptBesideEntries(_ measurement: Measurement) -> [DiskAccount.Kept] {
    let usage = measurement.usage
    var kept = volumesWithoutEntries(in: usage).map {
      DiskAccount.Kept(.other("the volume \"\($0.name)\""), bytes: $0.bytes, because: "--volumes does not name it")
    }
    kept += excludedImages.map {
      DiskAccount.Kept(.other($0.name), bytes: $0.bytes, because: "it is excluded by \($0.pattern)")
    }
    kept += usage.containers.map { container in
      let state = container.isInUse ? "running" : "stopped"
      let bytes = container.bytes &+ (measurement.logBytes[container.name] ?? 0)
      let subject = "the \(state) container \"\(name(ofContainer: container.name))\""
      return DiskAccount.Kept(.other(subject), bytes: bytes, because: Self.containerReason)
    }
    if measurement.logBytes.count < usage.containers.count {
      let reason = "\(Self.containerReason). Only root can measure these logs, so they count as other files"
      kept.append(DiskAccount.Kept(.other("the logs of containers"), bytes: nil, because: reason))
    }
    return kept
  }

  /// The engine prunes by age, so one item stands for all that it may prune.
  private func oldestBuildCache(in usage: EngineUsage) -> DiskAccount.Next? {
    let now = wallMilliseconds()
    let idle = usage.buildCache.filter {
      !$0.isInUse && now - ($0.usedAtMilliseconds ?? now) >= ledger.settings.holdMilliseconds
    }
    guard ledger.settings.prunesBuildCache, idle.ownBytes > 0, let oldest = idle.compactMap(\.usedAtMilliseconds).min()
    else { return nil }
    return DiskAccount.Next(
      .other("build cache, from its oldest record on"), bytes: idle.ownBytes, idleMilliseconds: now - oldest)
  }
}

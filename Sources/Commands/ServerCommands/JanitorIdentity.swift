import CacheSidecar
import DeliveryCore
import HostSupport
import LeaseholdServiceSupport
import Logging
import Primitives
import SidecarCore
import SidecarServer

/// What tells the janitors of this process from those of other machines.
enum JanitorIdentity: Sendable {
  case member(name: String, store: any LocalStore)
  /// A sidecar on etcd keeps the `name` of its first start with a janitor in its data directory.
  case machine(name: String, dataDirectory: String)

  /// Must be called before the plan's janitors start. Waits for the store while it has no quorum.
  func nameJanitors(of plan: SidecarPlan, in sidecar: Sidecar, logger: Logger) async throws {
    let hosted: Set<String> = Set(plan.stores.keys)
    guard let naming = await naming(hasJanitors: !hosted.isEmpty, logger) else { return }
    let names: JanitorNames = JanitorNames(sidecar, naming, logger: logger)
    let wait: (String) async throws -> Void = { try await SidecarHost.wait($0, logger) }
    try await Sidecar.whenAvailable(wait) { () async throws(SidecarStoreError) in
      try await names.take(for: hosted, among: plan.policies.map(\.name))
    }
  }

  /// Must follow `nameJanitors`, while the sidecar serves subscribers. A full disk needs its janitor even if this fails.
  func subscribeJanitors(of plan: SidecarPlan, in sidecar: Sidecar, logger: Logger) async {
    do { try await JanitorNames.subscribe(for: Set(plan.stores.keys), in: sidecar) } catch {
      logger.warning("a janitor starts before it could subscribe", metadata: ["reason": "\(error.message)"])
    }
  }

  /// Nil if this process has never had a janitor, and needs none now.
  private func naming(hasJanitors: Bool, _ logger: Logger) async -> JanitorNaming? {
    switch self {
    case .member(let name, let store):
      let members: [StoreOverview.Member] = await store.overview().members
      guard let own = members.first(where: { $0.isSelf }) else { return nil }
      return JanitorNaming(member: own.id, name: name, among: Set(members.map { $0.id }))
    case .machine(let name, let dataDirectory):
      let file: String = "\(dataDirectory)/janitor-name"
      if let stored = await Self.storedName(in: file, logger) { return JanitorNaming(machine: stored) }
      guard hasJanitors else { return nil }
      if let reason = await BlockingThreads.run({ WholeFile.replace(file, with: Array("\(name)\n".utf8)) }) {
        logger.warning("\(file) cannot be written, so another host name would give the janitors new names: \(reason)")
      }
      return JanitorNaming(machine: name)
    }
  }

  private static func storedName(in file: String, _ logger: Logger) async -> String? {
    switch await BlockingThreads.run({ WholeFile.read(file, maxBytes: Limits.maxConfigFileBytes) }) {
    case .success(let bytes):
      return String(decoding: bytes, as: UTF8.self).split(separator: "\n").first.map(String.init)
    case .failure(let error):
      if !error.isAbsent { logger.warning("\(file) cannot be read, so the janitors may get new names: \(error)") }
      return nil
    }
  }
}

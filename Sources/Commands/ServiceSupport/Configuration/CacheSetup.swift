import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import Primitives
import SidecarCore
import Wire

/// The settings of one cache as values, from a flag, the config file or `leasehold watch`.
package struct CacheSetup {
  package static let groups =
    [(title: "A cache", settings: CachePolicy.table)] + InstalledTools.present.settingGroups
    + [(title: "A cache with a server of yours", settings: CallbackSettings.table)]
  package static let forms =
    "Write them as --cache NAME:ttl=7d,size=100GB, or below sidecar.caches.NAME in the config file."

  /// The settings that belong to one process, and not to the policy.
  package static let namesOfStores =
    [CallbackSettings.name] + InstalledTools.present.settingGroups.flatMap(\.settings).map(\.name)

  private static let dryRun: String = "dry-run"

  package private(set) var policy: CachePolicy
  /// Nil if no janitor of this process keeps the cache.
  package let store: (any CacheStore)?
  let callback: CallbackSettings?

  package init(flag: String) throws(SidecarPlan.Fault) {
    let (name, settings): (String, [CachePolicy.Setting])
    do { (name, settings) = try CachePolicy.settings(ofFlag: flag) } catch { throw SidecarPlan.Fault(error) }
    try self.init(name, settings)
  }

  /// Divides the settings between the policy and the folder. `base` has the values that the folder begins with.
  package init(_ name: String, _ settings: [CachePolicy.Setting], base: (any CacheStore)? = nil) throws(SidecarPlan
    .Fault)
  {
    try Self.checkNames(of: settings, in: name)
    var callback: CallbackSettings? = try Self.callback(among: settings, of: name)
    // `dry-run` is a setting of the store, if the cache has one.
    let hasStore: Bool = base != nil || settings.contains { ["root", "engine"].contains($0.key) }
    let isOwnDryRun: (CachePolicy.Setting) -> Bool = { [callback] in
      $0.key == Self.dryRun && callback != nil && !hasStore
    }
    let given = try InstalledTools.present.store(among: settings.filter { !isOwnDryRun($0) }, of: name, base: base)
    let isDryRun: Bool = try InstalledTools.present.isDryRun(settings.filter(isOwnDryRun), of: name)
    callback?.isDryRun = given?.isDryRun ?? isDryRun
    do {
      policy = try CachePolicy(name: name, settings: settings.filter { !Self.namesOfStores.contains($0.key) })
      // Otherwise another subscriber could end an eviction before the janitor has first connected.
      let janitor = CacheRoots.janitor(of: name)
      if given?.isDryRun == false, !policy.subscribers.contains(janitor) {
        policy = try policy.overlaid(by: ["subscribers": (policy.subscribers + [janitor]).joined(separator: "+")])
      }
    } catch { throw SidecarPlan.Fault(error) }
    store = given?.completed(by: policy)
    self.callback = callback
  }

  private static func checkNames(of settings: [CachePolicy.Setting], in cache: String) throws(SidecarPlan.Fault) {
    var seen: Set<String> = []
    let known = (CachePolicy.knownSettings + namesOfStores).filter { seen.insert($0).inserted }
    guard let unknown = settings.first(where: { !seen.contains($0.key) }) else { return }
    throw .init(cache: cache, field: unknown.key, "unknown setting; known are \(known.joined(separator: ", "))")
  }

  private static func callback(
    among settings: [CachePolicy.Setting], of cache: String
  ) throws(SidecarPlan.Fault) -> CallbackSettings? {
    func fault(_ detail: String) -> SidecarPlan.Fault { .init(cache: cache, field: CallbackSettings.name, detail) }
    let given = settings.filter { $0.key == CallbackSettings.name }
    guard given.count <= 1 else { throw fault("given twice; keep only one") }
    do { return try CallbackSettings(given.first?.value ?? "none")?.located() } catch { throw fault(error.detail) }
  }
}

extension CallbackSettings {
  /// The same with absolute paths.
  func located() throws(Problem) -> CallbackSettings {
    var located = self
    located.socketPath = FileAccess.absolute(socketPath)
    located.diskPath = diskPath.map(FileAccess.absolute)
    guard located.socketPath.utf8.count <= UnixSocketFile.maxPathBytes else {
      throw Problem(
        detail: "\(located.socketPath) has more than \(UnixSocketFile.maxPathBytes) bytes: choose a shorter path")
    }
    return located
  }
}

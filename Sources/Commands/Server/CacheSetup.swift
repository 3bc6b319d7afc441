import AdapterCore
import EngineAPI
import FolderCore
import FolderIO
import HostSupport
import Janitors
import LeaseholdCallbackCore
import Primitives
import SidecarCore
import Wire

/// The settings of one cache as values, from a flag, the config file or `leasehold watch`.
struct CacheSetup {
  static let groups = [
    (title: "A cache", settings: CachePolicy.table), (title: "A cache with a folder", settings: FolderSettings.table),
    (title: "A cache with a container engine", settings: EngineSettings.table),
    (title: "A cache with a server of yours", settings: CallbackSettings.table),
  ]
  static let forms = "Write them as --cache NAME:ttl=7d,size=100GB, or below sidecar.caches.NAME in the config file."

  private static let namesOfStores = [CallbackSettings.name] + FolderSettings.names + EngineSettings.names

  private(set) var policy: CachePolicy
  /// Nil if no janitor of this process keeps the cache.
  let store: HostedStore?
  let callback: CallbackSettings?

  var folder: FolderSettings? { if case .folder(let settings) = store { settings } else { nil } }

  init(flag: String) throws(SidecarPlan.Fault) {
    let (name, settings): (String, [CachePolicy.Setting])
    do { (name, settings) = try CachePolicy.settings(ofFlag: flag) } catch { throw SidecarPlan.Fault(error) }
    try self.init(name, settings)
  }

  /// Divides the settings between the policy and the folder. `base` has the values that the folder begins with.
  init(_ name: String, _ settings: [CachePolicy.Setting], base: FolderSettings? = nil) throws(SidecarPlan.Fault) {
    try Self.checkNames(of: settings, in: name)
    let engine = try Self.engine(among: settings, of: name)
    var folder: FolderSettings?
    do { folder = engine == nil ? try Self.folder(among: settings, base) : nil } catch {
      throw SidecarPlan.Fault(cache: name, field: error.field, error.detail)
    }
    do {
      policy = try CachePolicy(name: name, settings: settings.filter { !Self.namesOfStores.contains($0.key) })
      // Otherwise another subscriber could end an eviction before the janitor has first connected.
      let janitor = JanitorProgram.subscriber(of: name)
      if (engine?.isDryRun ?? folder?.isDryRun) == false, !policy.subscribers.contains(janitor) {
        policy = try policy.overlaid(by: ["subscribers": (policy.subscribers + [janitor]).joined(separator: "+")])
      }
    } catch { throw SidecarPlan.Fault(error) }
    // Reports and references name single files.
    let hasKeysFromKernel = folder?.kernel != .off && !policy.refs.readsFiles
    folder?.mayGroupSmallFolders = hasKeysFromKernel
    folder?.cleansRunners = true
    folder?.hasNixReferences = policy.reads(.nix)
    // A rule for tmp/ says that this folder has entries.
    let prefixes = policy.rules.map(\.prefix)
    folder?.included += ProgramFiles.all.folders.filter { name in prefixes.contains { $0.hasPrefix(Bytes(name)) } }.map
    {
      "/" + $0
    }
    store = engine ?? folder.map(HostedStore.folder)
    callback = try Self.callback(among: settings, of: name, isDryRun: store?.isDryRun == true)
  }

  private static func checkNames(of settings: [CachePolicy.Setting], in cache: String) throws(SidecarPlan.Fault) {
    var seen: Set<String> = []
    let known = (CachePolicy.knownSettings + namesOfStores).filter { seen.insert($0).inserted }
    guard let unknown = settings.first(where: { !seen.contains($0.key) }) else { return }
    throw .init(cache: cache, field: unknown.key, "unknown setting; known are \(known.joined(separator: ", "))")
  }

  private static func callback(
    among settings: [CachePolicy.Setting], of cache: String, isDryRun: Bool
  ) throws(SidecarPlan.Fault) -> CallbackSettings? {
    func fault(_ detail: String) -> SidecarPlan.Fault { .init(cache: cache, field: CallbackSettings.name, detail) }
    let given = settings.filter { $0.key == CallbackSettings.name }
    guard given.count <= 1 else { throw fault("given twice; keep only one") }
    let callback: CallbackSettings?
    do { callback = try CallbackSettings(given.first?.value ?? "none")?.located() } catch { throw fault(error.detail) }
    if callback != nil, isDryRun {
      throw fault("the server would delete in spite of dry-run: leave out one of the two")
    }
    return callback
  }

  private static func engine(among settings: [CachePolicy.Setting], of cache: String) throws(SidecarPlan.Fault)
    -> HostedStore?
  {
    guard let first = settings.first(where: { EngineSettings.names.contains($0.key) }) else { return nil }
    var engine = EngineSettings()
    do { try engine.take(settings) } catch { throw .init(cache: cache, field: error.field, error.detail) }
    guard settings.contains(where: { $0.key == "engine" }) else {
      throw .init(cache: cache, field: first.key, "needs a container engine: give engine, or leave out \(first.key)")
    }
    let ofFolders = FolderSettings.names.filter { !EngineSettings.sharedNames.contains($0) }
    if let other = settings.first(where: { ofFolders.contains($0.key) }) {
      throw .init(
        cache: cache, field: other.key, "is a setting of a folder: configure a separate cache for the container engine")
    }
    do { return .engine(try EngineAddress(engine.address), engine) } catch {
      throw .init(cache: cache, field: "engine", error.description)
    }
  }

  private static func folder(among settings: [CachePolicy.Setting], _ base: FolderSettings?) throws(FolderSettings
    .Problem) -> FolderSettings?
  {
    guard let first = settings.first(where: { FolderSettings.names.contains($0.key) }) else { return base }
    var folder = base ?? FolderSettings(root: "")
    try folder.take(settings)
    // Scripts take only the line with `root` out of the shipped settings.
    let isLeftOver = folder.takesEveryName && settings.count { FolderSettings.names.contains($0.key) } == 1
    if folder.root.isEmpty, isLeftOver { return nil }
    guard !folder.root.isEmpty else { throw .init(first.key, "needs the cache's folder: give root") }
    folder.root = FileAccess.absolute(folder.root)
    folder.anchorExcludedPaths()
    let layout: JanitorLayout
    do { layout = try JanitorLayout(folder.layout) } catch { throw .init("layout", error.description) }
    if layout.needsFileHeads, folder.kernel != .off {
      throw .init("layout", "nginx keeps its files open, so uses must come from its log: set kernel=off")
    }
    return folder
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

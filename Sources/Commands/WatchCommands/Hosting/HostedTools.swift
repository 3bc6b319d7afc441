import AdapterCore
import EngineAPI
import FolderCore
import FolderIO
import HostSupport
import Janitors
import LeaseholdServiceSupport
import Logging
import Primitives
import SidecarCore
import TextFormats

/// The tools for folders and container engines, as the core uses them.
package struct HostedTools: StoreTools {
  package let settingGroups = [
    (title: "A cache with a folder", settings: FolderSettings.table),
    (title: "A cache with a container engine", settings: EngineSettings.table),
  ]

  package init() {}

  package func store(among settings: [CachePolicy.Setting], of cache: String, base: (any CacheStore)?)
    throws(SidecarPlan.Fault)
    -> (any CacheStore)?
  {
    if let engine = try Self.engine(among: settings, of: cache) { return engine }
    do { return try Self.folder(among: settings, (base as? HostedStore)?.folderSettings).map(HostedStore.folder) } catch
    {
      throw SidecarPlan.Fault(cache: cache, field: error.field, error.detail)
    }
  }

  package func isDryRun(_ settings: [CachePolicy.Setting], of cache: String) throws(SidecarPlan.Fault) -> Bool {
    var folder: FolderSettings = FolderSettings(root: "")
    do { try folder.take(settings) } catch { throw SidecarPlan.Fault(cache: cache, field: error.field, error.detail) }
    return folder.isDryRun
  }

  package func janitors(
    for plan: SidecarPlan, _ sidecar: any HostingSidecar, eventsPath: String, dataDirectory: String,
    watch: (any NodeWatch)?, hasEarlierData: Bool, logger: Logger
  ) -> any CacheJanitors {
    HostedJanitors(
      plan, sidecar, eventsPath: eventsPath, dataDirectory: dataDirectory, watch: watch as? WatchSession,
      hasEarlierData: hasEarlierData, logger: logger)
  }

  package func paths(in facts: JSONValue) throws -> (any FolderPaths)? { try RootPaths(facts) }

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

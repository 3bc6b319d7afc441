import Logging
import Primitives
import SidecarCore
import Synchronization
import TextFormats

/// All that the commands of the core ask of the tools for folders and container engines. The core imports none of these tools.
package protocol StoreTools: Sendable {
  /// The settings that give a cache a store, as the help shows them.
  var settingGroups: [(title: String, settings: [CacheSetting])] { get }

  /// Nil if the settings name no store. `base` has the values that a folder begins with.
  func store(among settings: [CachePolicy.Setting], of cache: String, base: (any CacheStore)?) throws(SidecarPlan.Fault)
    -> (any CacheStore)?

  /// Reads the setting `dry-run` by itself.
  func isDryRun(_ settings: [CachePolicy.Setting], of cache: String) throws(SidecarPlan.Fault) -> Bool

  /// Nothing expires in the plan's folders until `take` has started their janitors, and these have watched every folder.
  func janitors(
    for plan: SidecarPlan, _ sidecar: any HostingSidecar, eventsPath: String, dataDirectory: String,
    watch: (any NodeWatch)?, hasEarlierData: Bool, logger: Logger
  ) -> any CacheJanitors

  /// `facts` is the field `folder` of a cache in the HTTP API. Nil if the cache has no folder.
  func paths(in facts: JSONValue) throws -> (any FolderPaths)?
}

/// The program installs its tools before it reads its arguments, because the parser makes a command without parameters.
package enum InstalledTools {
  private static let tools = Mutex<(any StoreTools)?>(nil)

  package static var present: any StoreTools {
    guard let tools = tools.withLock({ $0 }) else { preconditionFailure("the program has installed no tools") }
    return tools
  }

  package static func install(_ given: any StoreTools) { tools.withLock { $0 = given } }
}

/// A folder or a container engine that a janitor in the sidecar's process keeps.
package protocol CacheStore: Sendable {
  /// Its name as a hook of the cache.
  var source: String { get }
  /// Nil for a container engine.
  var root: String? { get }
  var isDryRun: Bool { get }

  /// The same with the values that follow from the cache's policy.
  func completed(by policy: CachePolicy) -> Self
  /// Why nobody can mean this root; nil if it is fine.
  func refusal(dataDirectory: String) -> String?
}

/// The janitors of a sidecar's stores. They can change to another plan while the sidecar runs.
package protocol CacheJanitors: Sendable {
  /// Do not call it concurrently.
  func take(_ plan: SidecarPlan) async
  /// The last uses are still reported.
  func stop() async
}

/// The entries that an argument of a command means.
package enum EntryTarget {
  case key(String)
  /// All entries whose keys begin with this.
  case prefix(String)
  /// A file in the directory that has this key.
  case part(of: String)

  /// Whether the argument can only be a path.
  package static func isExplicit(_ argument: String) -> Bool {
    ["", ".", "..", "~"].contains(argument.prefix { $0 != "/" })
  }
}

/// Finds the entries of a cache's folder by their paths, in any form that a shell gives.
package protocol FolderPaths {
  /// Nil if the argument is a key as it stands. `hasStar`: its last character makes it a prefix.
  func target(of argument: String, hasStar: Bool) throws -> EntryTarget?
}

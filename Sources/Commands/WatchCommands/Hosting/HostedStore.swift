import AdapterCore
import EngineAPI
import FolderCore
import FolderIO
import LeaseholdServiceSupport
import Primitives
import SidecarCore

/// What a janitor in the sidecar's process keeps.
enum HostedStore: Hashable, CacheStore {
  case folder(FolderSettings)
  case engine(EngineAddress, EngineSettings)

  var folderSettings: FolderSettings? { if case .folder(let settings) = self { settings } else { nil } }
  var root: String? { folderSettings?.root }

  var source: String {
    switch self {
    case .folder(let settings): settings.root
    case .engine(let address, _): address.description
    }
  }

  /// Whether the janitor hears of the uses.
  var isHeard: Bool {
    if case .folder(let settings) = self { settings.kernel != .off } else { true }
  }

  var isDryRun: Bool {
    switch self {
    case .folder(let settings): settings.isDryRun
    case .engine(_, let settings): settings.isDryRun
    }
  }

  func completed(by policy: CachePolicy) -> HostedStore {
    guard var folder = folderSettings else { return self }
    // Reports and references name single files.
    folder.mayGroupSmallFolders = folder.kernel != .off && !policy.refs.readsFiles
    folder.cleansRunners = true
    folder.hasNixReferences = policy.reads(.nix)
    // A rule for tmp/ says that this folder has entries.
    let prefixes = policy.rules.map(\.prefix)
    let named = ProgramFiles.all.folders.filter { name in prefixes.contains { $0.hasPrefix(Bytes(name)) } }
    folder.included += named.map { "/" + $0 }
    return .folder(folder)
  }

  func refusal(dataDirectory: String) -> String? {
    guard let folder = folderSettings else { return nil }
    // A client of the cache can upload a file called .git. That stops the janitor, but must not stop the node.
    let refusal = RootGuard.hasBeenKept(folder.root) ? nil : RootGuard.refusal(of: folder)
    return refusal ?? RootGuard.refusal(of: folder.root, dataDirectory: dataDirectory)
  }
}

extension CacheSetup {
  var hostedStore: HostedStore? { store as? HostedStore }
  var folder: FolderSettings? { hostedStore?.folderSettings }
}

extension SidecarPlan {
  var hostedStores: [String: HostedStore] { stores.compactMapValues { $0 as? HostedStore } }
}

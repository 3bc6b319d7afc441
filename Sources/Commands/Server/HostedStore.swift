import AdapterCore
import EngineAPI
import FolderCore

/// What a janitor in the sidecar's process keeps.
enum HostedStore: Hashable, Sendable {
  case folder(FolderSettings)
  case engine(EngineAddress, EngineSettings)

  /// Its name as a hook of the cache.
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
}

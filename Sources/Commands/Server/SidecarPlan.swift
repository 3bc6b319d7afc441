import AccessLogs
import CacheSidecar
import CacheTools
import CacheToolsCore
import HostSupport
import PKI
import Primitives
import Settings
import SidecarCore
import TextFormats

/// The caches of a configuration: how their entries age, and how log lines about them are read. A running sidecar can
/// change to another plan.
struct SidecarPlan {
  let policies: [CachePolicy]
  /// The caches that have a root.
  let folders: [String: FolderSettings]
  /// The access logs to follow.
  let tails: [NodeSettings.CachePath]
  /// Where the caches with `refs=bazel` or `nix` can be read.
  let contents: [String: CacheContent]
  private let formats: [String: AccessLogFormat]
  private let stripped: [String: [String]]
  /// The sidecars that have other shares of the caches' keys.
  let shares: [ShareAddress]

  struct Fault: Error, CustomStringConvertible {
    var description: String
    /// Names in `SettingPlaces` where the config file may give the setting, the most specific one first.
    var places: [String]
  }

  init(_ settings: NodeSettings.Sidecar) throws(Fault) {
    var policies: [CachePolicy] = []
    var folders: [String: FolderSettings] = [:]
    for flag in settings.caches {
      let (policy, folder) = try Self.cache(flag)
      folders[policy.name] = folder
      if policies.contains(where: { $0.name == policy.name }) {
        throw Fault(description: "--cache '\(policy.name)' is given twice", places: ["cache \(policy.name)"])
      }
      policies.append(policy)
    }
    let named = settings.tails.map(\.cache) + settings.stripped.keys + settings.formats.keys
    for name in named where !name.isEmpty && !policies.contains(where: { $0.name == name }) {
      throw Fault(
        description: "--sidecar-tail, --sidecar-strip and --sidecar-format: no --cache is called '\(name)'",
        places: ["sidecar-tail", "sidecar-strip", "sidecar-format"])
    }
    contents = try Self.contents(settings, policies)
    var formats: [String: AccessLogFormat] = [:]
    for (cache, text) in settings.formats {
      do throws(AccessLogFormat.Problem) { formats[cache] = try AccessLogFormat(text) } catch {
        throw Fault(description: "--sidecar-format: \(error.description)", places: ["sidecar-format"])
      }
    }
    var shares: [ShareAddress] = []
    for text in settings.shares {
      let address = try ShareAddress(text)
      if shares.contains(where: { $0.share == address.share }) {
        throw Fault(
          description: "--sidecar-share: there are two addresses for \(address.share.text)", places: ["sidecar-share"])
      }
      shares.append(address)
    }
    self.shares = shares
    self.policies = policies
    self.folders = folders
    self.formats = formats
    tails = settings.tails
    stripped = settings.stripped
  }

  /// Divides the settings of a `--cache` between its policy and its folder.
  private static func cache(_ flag: String) throws(Fault) -> (policy: CachePolicy, folder: FolderSettings?) {
    var (name, settings): (String, [CachePolicy.Setting])
    do throws(CachePolicyError) { (name, settings) = try CachePolicy.settings(ofFlag: flag) } catch {
      throw Fault(error)
    }
    let folder = try folder(of: name, among: settings)
    settings.removeAll { FolderSettings.names.contains($0.key) }
    do throws(CachePolicyError) {
      let policy = try CachePolicy(name: name, settings: settings)
      // Otherwise another subscriber could end an eviction before the janitor has first connected.
      let janitor = FolderProgram.subscriber(of: name)
      guard let folder, !folder.isDryRun, !policy.subscribers.contains(janitor) else { return (policy, folder) }
      return (try policy.overlaid(by: ["subscribers": (policy.subscribers + [janitor]).joined(separator: "+")]), folder)
    } catch {
      throw Fault(error)
    }
  }

  private static func folder(of cache: String, among settings: [CachePolicy.Setting]) throws(Fault) -> FolderSettings? {
    do throws(FolderSettings.Problem) {
      guard var folder = try FolderSettings(among: settings) else { return nil }
      folder.root = FileAccess.absolute(folder.root)
      let layout: JanitorLayout
      do { layout = try JanitorLayout(folder.layout) } catch {
        throw FolderSettings.Problem("layout", error.description)
      }
      if layout.needsFileHeads, folder.kernel != .off {
        throw FolderSettings.Problem(
          "layout", "nginx keeps its files open, so uses must come from its log: set kernel=off")
      }
      return folder
    } catch {
      throw Fault(cache: cache, field: error.field, error.detail)
    }
  }

  /// Refuses roots that nobody can mean, and those that overlap: one cache would delete what the other keeps.
  func checkRoots(dataDirectory: String) throws(Fault) {
    let roots = folders.mapValues { (FolderGuard.resolved($0.root) ?? $0.root) + "/" }
    for (cache, folder) in folders.sorted(by: { $0.key < $1.key }) {
      // A client of the cache can upload a file called .git. That stops the janitor, but must not stop the node.
      let isNew = !FolderGuard.hasBeenKept(folder.root)
      if let reason = FolderGuard.refusal(of: folder, dataDirectory: dataDirectory, judgesContents: isNew) {
        throw Fault(cache: cache, field: "root", "\(folder.root): \(reason)")
      }
      if let other = roots.first(where: { $0.key != cache && roots[cache]?.hasPrefix($0.value) == true }) {
        throw Fault(
          cache: cache, field: "root", "\(folder.root) is inside the root of \(other.key): choose separate folders")
      }
    }
  }

  private static func contents(
    _ settings: NodeSettings.Sidecar, _ policies: [CachePolicy]
  ) throws(Fault) -> [String: CacheContent] {
    for name in settings.contents.keys.sorted() where !policies.contains(where: { $0.name == name }) {
      throw Fault(description: "--sidecar-content: no --cache is called '\(name)'", places: ["sidecar-content"])
    }
    if let policy = policies.first(where: { $0.refs.readsFiles && settings.contents[$0.name] == nil }) {
      throw Fault(
        description: "cache \"\(policy.name)\": refs: \(policy.refs.rawValue) needs the cache's files: "
          + "give --sidecar-content \(policy.name)=FOLDER, or the cache's URL in place of the folder",
        places: ["cache \(policy.name) refs", "cache \(policy.name)", "cache"])
    }
    var contents: [String: CacheContent] = [:]
    for (name, place) in settings.contents {
      do { contents[name] = try content(at: place) } catch {
        throw Fault(description: "--sidecar-content of \(name): cacert: \(error)", places: ["sidecar-content"])
      }
    }
    return contents
  }

  /// Reads the CA bundle, if the place names one.
  private static func content(at place: NodeSettings.Sidecar.ContentPlace) throws -> CacheContent {
    /// A percent sign that begins no escape stands for itself.
    func decoded(_ text: String) -> [UInt8] { PercentEncoding.decoded(Array(text.utf8)[...]) ?? Array(text.utf8) }
    switch place {
    case .folder(let path): return CacheContent(folder: path)
    case .server(let host, let port, let path, let given):
      let access = CacheContent.Access(
        isSecure: given.isSecure,
        authorities: try given.authoritiesFile.map { try Certificate.load($0).flatMap(\.pem) },
        credentials: given.credentials.map { Bytes(decoded($0.contains(":") ? $0 : $0 + ":")) })
      return try CacheContent(host: host, port: port, path: path, access: access)
    }
  }

  /// All faults in the policy of a `--cache`.
  static func faults(ofPolicy flag: String) -> [Fault] {
    var faults: [Fault] = []
    do throws(CachePolicyError) {
      var (name, settings) = try CachePolicy.settings(ofFlag: flag)
      do throws(Fault) { _ = try folder(of: name, among: settings) } catch { faults.append(error) }
      settings.removeAll { FolderSettings.names.contains($0.key) }
      while true {
        do throws(CachePolicyError) {
          _ = try CachePolicy(name: name, settings: settings)
          return faults
        } catch {
          faults.append(Fault(error))
          let count = settings.count
          settings.removeAll { $0.key == error.setting }
          if settings.count == count { return faults }
        }
      }
    } catch {
      return [Fault(error)]
    }
  }

  /// The caches' names, for people.
  var summary: String { policies.map(\.name).sorted().joined(separator: ", ") }

  func mapping(_ cache: String) -> HookMapping {
    HookMapping(
      cache: cache, format: formats[cache] ?? formats[""] ?? .auto,
      strippedPrefixes: (stripped[cache] ?? stripped[""] ?? ["/"]).map { Bytes($0) },
      share: policies.first { $0.name == cache }?.share)
  }
}

extension CachePolicyError {
  /// The setting without the part of its value that is wrong.
  fileprivate var setting: String { String(field.prefix { $0 != "." }) }
}

extension SidecarPlan.Fault {
  fileprivate init(cache: String, field: String, _ detail: String) {
    self.init(
      description: "cache \"\(cache)\": \(field): \(detail)",
      places: ["cache \(cache) \(field)", "cache \(cache)", "cache"])
  }

  fileprivate init(_ error: CachePolicyError) {
    self.init(
      description: error.description,
      places: ["cache \(error.cache) \(error.setting)", "cache \(error.cache)", "cache"])
  }
}

import AccessLogs
import CacheSidecar
import HostSupport
import LeaseholdCallbackCore
import LeaseholdSettings
import PKI
import Primitives
import SidecarCore
import TextFormats

/// The caches of a configuration: how their entries age, and how log lines about them are read. A running sidecar can
/// change to another plan.
package struct SidecarPlan {
  package private(set) var policies: [CachePolicy]
  /// The caches that have a root or an engine.
  package private(set) var stores: [String: any CacheStore]
  package let callbacks: CallbackPlan
  /// The access logs to follow.
  package private(set) var tails: [NodeSettings.CachePath]
  /// Where the caches can be read if they have `refs=bazel` or `nix`, now or after `leasehold set`.
  package let contents: [String: CacheContent]
  private let formats: [String: AccessLogFormat]
  private let stripped: [String: [String]]
  /// The sidecars that have other shares of the caches' keys.
  package let shares: [ShareAddress]

  package struct Fault: Error, CustomStringConvertible {
    package var description: String
    /// Names in `SettingPlaces` where the config file may give the setting, the most specific one first.
    var places: [String]
  }

  /// For a running sidecar whose settings have gone.
  package init() {
    policies = []
    stores = [:]
    callbacks = CallbackPlan()
    tails = []
    contents = [:]
    formats = [:]
    stripped = [:]
    shares = []
  }

  /// `given` replaces the caches of the settings.
  init(_ settings: NodeSettings.Sidecar, caches given: [CacheSetup]? = nil) throws(Fault) {
    var policies: [CachePolicy] = []
    var stores: [String: any CacheStore] = [:]
    let caches = if let given { given } else { try settings.caches.map(CacheSetup.init(flag:)) }
    for cache in caches {
      let policy = cache.policy
      if let engine = cache.store, engine.root == nil, stores.values.contains(where: { $0.source == engine.source }) {
        throw Fault(
          cache: policy.name, field: "engine",
          "another cache has \(engine.source) already: keep only one of the two caches")
      }
      stores[policy.name] = cache.store
      if policies.contains(where: { $0.name == policy.name }) {
        throw Fault(description: "--cache '\(policy.name)' is given twice", places: ["cache \(policy.name)"])
      }
      policies.append(policy)
    }
    let named = settings.tails.map(\.cache) + settings.stripped.keys + settings.formats.keys
    // Without caches of its own, a sidecar has the cluster's.
    for name in named where !name.isEmpty && !policies.isEmpty && !policies.contains(where: { $0.name == name }) {
      throw Fault(
        description: "--sidecar-tail, --sidecar-strip and --sidecar-format: no --cache is called '\(name)'",
        places: ["sidecar-tail", "sidecar-strip", "sidecar-format"])
    }
    var readable = settings
    for policy in policies where settings.contents[policy.name] == nil {
      readable.contents[policy.name] = caches.first { $0.policy.name == policy.name }?.store?.root.map { .folder($0) }
    }
    contents = try Self.contents(readable, policies)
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
    callbacks = try Self.callbacks(of: caches, engine: settings.callback)
    self.shares = shares
    self.policies = policies
    self.stores = stores
    self.formats = formats
    tails = settings.tails
    stripped = settings.stripped
  }

  private static func callbacks(of caches: [CacheSetup], engine: String?) throws(Fault) -> CallbackPlan {
    var callbacks = CallbackPlan()
    do { callbacks.engine = try CallbackSettings.forEngine(engine ?? "none")?.located() } catch {
      throw Fault(description: "--sidecar-callback: \(error.detail)", places: ["sidecar-callback"])
    }
    for cache in caches {
      guard var callback = cache.callback else { continue }
      callback.sharesSocket = caches.count { $0.callback?.socketPath == callback.socketPath } > 1
      callbacks.caches[cache.policy.name] = callback
    }
    return callbacks
  }

  /// The same hooks and folders for the caches of a cluster. `unknown` are the caches of this plan that the cluster lacks.
  package func attached(to cluster: [CachePolicy]) -> (plan: SidecarPlan, unknown: [String]) {
    let names = Set(cluster.map(\.name))
    var plan = self
    plan.policies = cluster.sorted { $0.name < $1.name }
    plan.stores = stores.filter { names.contains($0.key) }
    plan.tails = tails.filter { names.contains($0.cache) }
    let own = policies.map(\.name) + tails.map(\.cache) + stripped.keys + formats.keys
    return (plan, Set(own).subtracting(names).subtracting([""]).sorted())
  }

  /// Refuses roots that nobody can mean, and those that overlap: one cache would delete what the other keeps.
  func checkRoots(dataDirectory: String) throws(Fault) {
    let given = stores.compactMapValues(\.root)
    let roots = given.mapValues { resolvedPath($0) + "/" }
    for (cache, root) in given.sorted(by: { $0.key < $1.key }) {
      if let reason = stores[cache]?.refusal(dataDirectory: dataDirectory) {
        throw Fault(cache: cache, field: "root", "\(root): \(reason)")
      }
      if let other = roots.first(where: { $0.key != cache && roots[cache]?.hasPrefix($0.value) == true }) {
        throw Fault(
          cache: cache, field: "root", "\(root) is inside the root of \(other.key): choose separate folders")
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
        authoritiesFile: given.authoritiesFile,
        credentials: given.credentials.map { Bytes(decoded($0.contains(":") ? $0 : $0 + ":")) })
      return try CacheContent(host: host, port: port, path: path, access: access)
    }
  }

  /// All faults in the policy of a `--cache`.
  static func faults(ofPolicy flag: String) -> [Fault] {
    var faults: [Fault] = []
    var (name, settings): (String, [CachePolicy.Setting])
    do { (name, settings) = try CachePolicy.settings(ofFlag: flag) } catch { return [Fault(error)] }
    while true {
      do {
        _ = try CacheSetup(name, settings)
        return faults
      } catch {
        faults.append(error)
        let count = settings.count
        settings.removeAll { error.places.first == "cache \(name) \($0.key)" }
        if settings.count == count { return faults }
      }
    }
  }

  /// The caches' names, for people.
  package var summary: String { policies.map(\.name).sorted().joined(separator: ", ") }

  package func mapping(_ cache: String) -> HookMapping {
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
  package init(cache: String, field: String, _ detail: String) {
    self.init(
      description: "cache \"\(cache)\": \(field): \(detail)",
      places: ["cache \(cache) \(field)", "cache \(cache)", "cache"])
  }

  init(_ error: CachePolicyError) {
    self.init(
      description: error.description,
      places: ["cache \(error.cache) \(error.setting)", "cache \(error.cache)", "cache"])
  }
}

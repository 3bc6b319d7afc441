import CacheSidecar
import CommandSupport
import FolderCommands
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives
import SidecarCore
import TextFormats

/// The settings that the flags of `watch` have given. They are stored, so that the next start knows which have changed.
struct WatchFlags {
  private let watch: LocalWatch
  /// The settings of the policy.
  private let given: [CachePolicy.Setting]
  private let text: String
  /// The flags that give these settings, each with its value.
  let groups: [[String]]
  let haveChanged: Bool
  /// The flags of the last start that this one lacks or gives another value, and the new ones.
  let dropped: [[String]]
  let added: [[String]]

  init(_ watch: LocalWatch, _ settings: [CachePolicy.Setting]) {
    func fields(_ settings: [CachePolicy.Setting]) -> String {
      settings.map { "\($0.key): \(JSONValue.text($0.value).jsonText)" }.joined(separator: ", ")
    }
    (self.watch, given) = (watch, settings.filter { CachePolicy.knownSettings.contains($0.key) })
    text =
      "# The flags of the last `leasehold watch`.\ncaches:\n  \"\(watch.cache)\": {\(fields(given))}\n"
      + "# \(fields(settings.filter { !CachePolicy.knownSettings.contains($0.key) }))\n"
    haveChanged = watch[.flags] != text
    let present = WatchSettings(settings).flagGroups
    groups = present
    let former = watch[.agreed] == nil ? present : watch.storedSettings?.flagGroups ?? present
    dropped = former.filter { !present.contains($0) }
    added = present.filter { !former.contains($0) }
  }

  /// As the value of a `--cache`.
  private static func stored(_ watch: LocalWatch) -> String? {
    (try? Configuration<NodeSettings>.read(["--config-file", watch.path(.flags)]))?.values["cache"]?.first
  }

  static func cacheName(of watch: LocalWatch) -> String? { stored(watch).map { String($0.prefix { $0 != ":" }) } }

  func store() { watch.note(.flags, text) }

  /// Removes the overrides of `leasehold set` that a changed flag contradicts. Returns what the user should know.
  func apply(to cache: SidecarCache, of sidecar: Sidecar) async throws -> [String] {
    // Without a readable record, every flag counts as changed.
    let stored = Self.stored(watch) ?? ""
    let former = (try? CachePolicy.settings(ofFlag: stored).settings) ?? []
    let changed = given.filter { setting in !former.contains { $0 == setting } }
    var overrides = cache.rules.overrides
    var lines = changed.compactMap { name, value in
      overrides.removeValue(forKey: name).map {
        "The changed flag (\(name)=\(value)) replaces `leasehold set \(name)=\($0)`."
      }
    }
    if !lines.isEmpty { try await sidecar.set(overrides, of: cache, appliesNow: false) }
    let formerTTL = former.first { $0.key == "ttl" }.flatMap { DurationText.milliseconds($0.value) }
    if !stored.isEmpty, overrides["ttl"] == nil,
      cache.policy.ttlMilliseconds < formerTTL ?? CachePolicy.defaultTTLMilliseconds
    {
      let ttl = DurationText.text(milliseconds: cache.policy.ttlMilliseconds)
      lines.append(
        "Existing entries keep their longer TTL until their next use; `leasehold set ttl=\(ttl)` applies it now.")
    }
    return lines
  }
}

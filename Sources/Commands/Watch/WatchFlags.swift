import CacheSidecar
import HostSupport
import Primitives
import Settings
import SidecarCore
import TextFormats

/// The policy that the flags of `watch` have given. It is stored, so that the next start knows which flags have changed.
struct WatchFlags {
  let watch: LocalWatch
  let given: [CachePolicy.Setting]

  private var file: String { "\(watch.dataDirectory)/leasehold.yaml" }

  /// Removes the overrides of `leasehold set` that a changed flag contradicts. Returns what the user should know.
  func apply(to sidecar: Sidecar) async throws -> [String] {
    guard let cache = sidecar.caches[watch.cache] else { return [] }
    // Without a readable record, every flag counts as changed.
    let stored = (try? Configuration<NodeSettings>.read(["--config-file", file]))?.values["cache"]?.first ?? ""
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
    // A start on a full disk must get by without a write.
    guard stored.isEmpty || !changed.isEmpty || former.count != given.count else { return lines }
    let fields = given.map { "\($0.key): \(JSONValue.text($0.value).jsonText)" }.joined(separator: ", ")
    let text = "# The flags of the last `leasehold watch`.\ncaches:\n  \"\(watch.cache)\": {\(fields)}\n"
    return lines
      + (WholeFile.replace(file, with: Array(text.utf8)).map { ["The flags were not recorded: \($0)"] } ?? [])
  }
}

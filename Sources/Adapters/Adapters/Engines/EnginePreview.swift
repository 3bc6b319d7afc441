import AdapterCore
import EngineAPI
import FolderCore
import HostSupport
import Primitives
import SidecarCore

/// What would go, for the first question of `leasehold watch`.
package struct EnginePreview: Sendable {
  private static let maxListed = 40

  package let summary: String
  package private(set) var lines: [String] = []
  /// Whether anything that exists now can be deleted.
  package private(set) var deletes = false
  /// The exclusions that protect something.
  package let matchedPatterns: Set<String>

  /// Without a forecast, only the summary and the patterns are valid.
  init(_ monitor: EngineMonitor, forecast: EngineForecast?) throws(EngineMonitor.Failure) {
    let ledger = monitor.ledger
    let bytes = ledger.entries.values.reduce(0) { $0 &+ $1.sizeBytes }
    let product = try monitor.ask { $0.product }
    summary =
      "\(monitor.address) (\(product)): \(Figures.count(ledger.entries.count, "entry")), \(Figures.bytes(bytes))"
    let volumes = ledger.settings.volumes.isEmpty ? [] : try monitor.ask { try $0.volumeNames() }
    let things = ledger.family.images.keys.map(EngineLedger.Thing.image) + volumes.map(EngineLedger.Thing.volume)
    matchedPatterns = Set(things.flatMap(ledger.exclusions))
    guard let forecast else { return }
    add(forecast, of: monitor)
    addEntries(monitor)
    try addBuildCache(monitor)
  }

  private mutating func add(_ forecast: EngineForecast, of monitor: EngineMonitor) {
    if !forecast.victims.isEmpty {
      let rest = forecast.victims.dropFirst(Self.maxListed)
      let names = forecast.victims.prefix(Self.maxListed).joined(separator: ", ")
      lines.append(
        "These would be removed at once, because space is short: \(names)"
          + (rest.isEmpty ? "" : " and \(rest.count) more"))
    }
    if forecast.prunedBytes > 0 {
      lines.append(
        "\(Figures.bytes(forecast.prunedBytes)) of build cache would be pruned at once, because space is short.")
    }
    guard let bytes = forecast.lackingBytes else { return }
    lines.append(Shortfall(resource: .bytes, amount: bytes, root: monitor.address.description).sentence)
  }

  private mutating func addEntries(_ monitor: EngineMonitor) {
    let obstacles = monitor.obstacles(isForSpace: false)
    // These two give a digest to an image that they have built.
    let knowsOrigins = monitor.session?.client.isPodman == false && monitor.session?.store.isContainerd == false
    let rows = monitor.ledger.entries.filter { obstacles[$0.value.thing] == nil }.map { key, entry in
      (
        key: key + Self.listing(of: entry.thing, in: monitor.ledger), bytes: entry.sizeBytes,
        mark: Self.mark(of: entry.thing, in: monitor.ledger)
      )
    }
    let staying = monitor.ledger.entries.count - rows.count
    if staying > 0 { lines.append("Containers, pins and exclusions keep \(Figures.count(staying, "entry")).") }
    guard !rows.isEmpty else { return }
    deletes = true
    let policy = monitor.policy
    let hasLimit = policy.ownSize != nil || policy.freeSpace ?? policy.freeInodes != nil
    lines.append(
      "The container engine does not record when an image was last used. The following are removed unless they are used within "
        + DurationText.text(milliseconds: policy.ttlMilliseconds)
        + (hasLimit ? ", or sooner when space is short:" : ":"))
    // What cannot be fetched again comes first.
    let ordered = rows.sorted {
      ($0.mark.isEmpty ? 1 : 0, $1.bytes, $0.key) < ($1.mark.isEmpty ? 1 : 0, $0.bytes, $1.key)
    }
    lines += ordered.prefix(Self.maxListed).map { "  \($0.key)  \(Figures.bytes($0.bytes))\($0.mark)" }
    let rest = ordered.dropFirst(Self.maxListed)
    if !rest.isEmpty {
      lines.append(
        "  and \(rest.count) more, \(rest.count { !$0.mark.isEmpty }) of them in no registry; `leasehold ls` lists all")
    }
    if !knowsOrigins {
      lines.append("This container engine does not say whether a registry has the images that have no remark.")
    }
    lines.append("A removal cannot be undone. --exclude NAME keeps an image.")
  }

  /// The images of a manifest list seldom have names of their own.
  private static func listing(of thing: EngineLedger.Thing, in ledger: EngineLedger) -> String {
    guard case .image(let id) = thing, let list = ledger.family.lists(needing: id).first else { return "" }
    return " in \(ledger.name(of: .image(id: list.id)))"
  }

  private static func mark(of thing: EngineLedger.Thing, in ledger: EngineLedger) -> String {
    guard case .image(let id) = thing else { return "  (a volume: its data is lost)" }
    let digests = ledger.family.images[id]?.digests ?? []
    return digests.allSatisfy { $0.hasPrefix("localhost/") } ? "  (no registry has it)" : ""
  }

  private mutating func addBuildCache(_ monitor: EngineMonitor) throws(EngineMonitor.Failure) {
    guard monitor.ledger.settings.prunesBuildCache, monitor.session?.client.isPodman == false else { return }
    let records = try monitor.ask { try $0.buildCache() }
    guard !records.isEmpty else { return }
    let dueBefore = wallMilliseconds() - monitor.policy.ttlMilliseconds
    let due = records.filter { !$0.isInUse && $0.usedAtMilliseconds ?? 0 < dueBefore }
    deletes = true
    lines.append(
      """
      Of \(Figures.bytes(records.reduce(0) { $0 + $1.bytes })) of build cache, \
      \(Figures.bytes(due.reduce(0) { $0 + $1.bytes })) have been unused for the TTL, and are pruned at once.
      """)
  }
}

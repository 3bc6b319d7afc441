import DeliveryCore
import Primitives
import SidecarCore

/// Decides what stays, and in which order the rest goes.
extension EngineLedger {
  /// Why something stays.
  package indirect enum Obstacle: Hashable, Sendable {
    case container(name: String, isRunning: Bool)
    case externalContainer(name: String)
    /// The container has mounted an image by this name, which has moved on since.
    case formerMount(container: String, image: String)
    case builtOnPart
    case readOnly
    case unreadable(reason: String)
    case pinned(as: String)
    case excluded(by: String)
    /// A job may be between two steps.
    case held(untilMilliseconds: Int64)
    /// It has been used since the sidecar decided.
    case used
    /// An image that is built on it stays. Nil if that is only not due.
    case base(of: String, Obstacle?)
    /// The same for a manifest list that needs it.
    case part(of: String, Obstacle?)

    package var text: String {
      switch self {
      case .container(let name, let isRunning): "the \(isRunning ? "running" : "stopped") container \(name) uses it"
      case .externalContainer(let name): "the external container \(name) uses it"
      case .formerMount(let container, let image): "the container \(container) may have mounted it as \(image)"
      case .builtOnPart: "its removal could take a part of a manifest list along"
      case .readOnly: "it is in a read-only store"
      case .unreadable(let reason): "the container engine cannot describe it (\(reason))"
      case .pinned(let name): "it is pinned as \(name)"
      case .excluded(let pattern): "it is excluded by \(pattern)"
      case .held: "it has just been used, and a job may need it for its next step"
      case .used: "it has been used meanwhile"
      case .base(let name, let obstacle): "it is a base of \(name)" + Self.clause(obstacle)
      case .part(let name, let obstacle): "the manifest list \(name) needs it" + Self.clause(obstacle, after: ", and")
      }
    }

    private static func clause(_ obstacle: Obstacle?, after link: String = ", which") -> String {
      obstacle.map { "\(link) stays: \($0.text)" } ?? ""
    }

    /// Whether it counts as a use for as long as it lasts.
    package var renews: Bool {
      switch self {
      case .container, .externalContainer, .formerMount, .readOnly: true
      case .base(_, .pinned), .base(_, .excluded), .part(_, .pinned), .part(_, .excluded): true
      case .base(_, let cause), .part(_, let cause): cause?.renews == true
      case .builtOnPart, .unreadable, .pinned, .excluded, .held, .used: false
      }
    }

    /// The wall time at which it ends by itself.
    package var endMilliseconds: Int64? {
      switch self {
      case .held(let end), .base(_, .held(let end)), .part(_, .held(let end)): end
      default: nil
      }
    }
  }

  package enum Decision: Hashable, Sendable {
    /// The key is not an entry, so nothing is left to do.
    case absent
    case keep(Obstacle)
    /// In this order. The last is the entry itself, and the others are built on it.
    case remove([Thing])
  }

  /// Everything that has to stay at this moment. With `isForSpace`, recent uses count too.
  package func obstacles(isForSpace: Bool, rules: CacheRules, at now: Int64) -> [Thing: Obstacle] {
    let direct = directObstacles(isForSpace: isForSpace, rules: rules, at: now)
    var all = direct
    for case (.image(let id), let obstacle) in direct {
      let owner = family.owner(of: id)
      if owner != id, all[.image(id: owner)] == nil { all[.image(id: owner)] = obstacle }
      for base in family.bases(of: id).map(Thing.image) where all[base] == nil || all[base]?.endMilliseconds != nil {
        if direct[base] == nil || obstacle.endMilliseconds == nil { all[base] = need(of: .image(id: id), obstacle) }
      }
    }
    return all
  }

  /// A later reason replaces an earlier one.
  private func directObstacles(isForSpace: Bool, rules: CacheRules, at now: Int64) -> [Thing: Obstacle] {
    var direct: [Thing: Obstacle] = [:]
    for (thing, time) in usedAt where isForSpace && now < time + settings.holdMilliseconds {
      direct[thing] = .held(untilMilliseconds: time + settings.holdMilliseconds)
    }
    for (id, image) in family.images {
      if let reason = image.readFailure { direct[.image(id: id)] = .unreadable(reason: reason) }
      if family.isBuiltOnUnnamedPart(id) { direct[.image(id: id)] = .builtOnPart }
      if image.isReadOnly { direct[.image(id: id)] = .readOnly }
    }
    for thing in things {
      if let pattern = exclusion(of: thing) { direct[thing] = .excluded(by: pattern) }
    }
    for (thing, text) in pinnedThings(under: rules) { direct[thing] = .pinned(as: text) }
    for container in containers {
      for suspect in mounts.suspects(of: container) {
        direct[.image(id: suspect.image)] = .formerMount(container: container.name, image: suspect.name)
      }
    }
    for container in containers {
      let own = Obstacle.container(name: container.name, isRunning: container.isRunning)
      let obstacle = container.isExternal ? .externalContainer(name: container.name) : own
      for thing in things(of: container) { direct[thing] = obstacle }
    }
    return direct
  }

  /// Why a base of this image stays.
  private func need(of dependent: Thing, _ cause: Obstacle?) -> Obstacle {
    if case .image(let id) = dependent, family.images[id]?.isList == true {
      return .part(of: name(of: dependent), cause)
    }
    return .base(of: name(of: dependent), cause)
  }

  /// By key: when each image, or one that is built on it, was last used, tagged or made. A date in the future says
  /// nothing.
  package func lastKnownUses(ofImages ids: Set<String>, at now: Int64) -> [Bytes: Int64] {
    var uses: [Bytes: Int64] = [:]
    for id in ids {
      guard let image = family.images[id] else { continue }
      let created = min(image.createdSeconds, .max / 2_000) * 1_000
      let time = usedAt[.image(id: id)] ?? (created > now ? 0 : created)
      for key in family.bases(of: id).union([id]).compactMap({ keys[.image(id: $0)] }) {
        uses[Bytes(key)] = max(uses[Bytes(key)] ?? 0, time)
      }
    }
    return uses
  }

  /// The keys of the entries that are built on this one.
  package func dependentKeys(of key: String) -> [String] {
    guard case .image(let id)? = entries[key]?.thing else { return [] }
    return family.dependents(of: id).compactMap { keys[.image(id: $0)] }
  }

  /// A base goes only together with all that is built on it: the engine would otherwise take its names and keep its layers.
  /// - Parameter due: the keys among `dependentKeys` that have been unused for their TTL, or are being evicted.
  package func decide(
    _ event: EvictEvent, obstacles: [Thing: Obstacle], due: Set<String>, ttlMilliseconds: Int64, at now: Int64
  ) -> Decision {
    guard let key = event.entry.key.text, let thing = entries[key]?.thing else { return .absent }
    // The key was reported as gone, and has come back.
    if event.isDeletedByCache { return .keep(.used) }
    if let obstacle = obstacles[thing] { return .keep(obstacle) }
    let unusedMilliseconds = now - (usedAt[thing] ?? 0)
    if event.reason == .expired, unusedMilliseconds < min(ttlMilliseconds, event.idleMilliseconds) {
      return .keep(.used)
    }
    let dependents = dependentKeys(of: key).sorted()
    // Each use of a dependent has renewed the base, so under a limit none of them is younger.
    let living = dependents.filter { !due.contains($0) }.compactMap { entries[$0]?.thing }
    if event.reason != .size, let dependent = living.first { return .keep(need(of: dependent, nil)) }
    return removal(of: thing, with: dependents)
  }

  /// The same for an entry that the janitor's own plan has chosen. That plan has known its uses up to `plannedUse`.
  package func decideForSpace(_ key: Bytes, plannedUse: Int64, obstacles: [Thing: Obstacle]) -> Decision {
    guard let name = key.text, let thing = entries[name]?.thing else { return .absent }
    if let obstacle = obstacles[thing] { return .keep(obstacle) }
    if usedAt[thing] ?? 0 > plannedUse { return .keep(.used) }
    return removal(of: thing, with: dependentKeys(of: name).sorted())
  }

  private func removal(of thing: Thing, with dependents: [String]) -> Decision {
    let things = dependents.compactMap { entries[$0]?.thing }
    return .remove(things.sorted { depth(of: $0) > depth(of: $1) } + [thing])
  }

  private func depth(of thing: Thing) -> Int {
    if case .image(let id) = thing { family.bases(of: id).count } else { 0 }
  }
}

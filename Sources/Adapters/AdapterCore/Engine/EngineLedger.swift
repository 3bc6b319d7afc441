import DeliveryCore
import Primitives

/// Makes entries of an engine's images and volumes, and turns its lists and events into news for the sidecar. Times are wall times
/// in milliseconds, because the engine's are.
package struct EngineLedger: Sendable {
  package typealias Glob = @Sendable (_ pattern: String, _ text: String) -> Bool

  package enum Thing: Hashable, Sendable {
    case image(id: String)
    case volume(name: String)

    var isImage: Bool { if case .image = self { true } else { false } }
  }

  package struct Entry: Hashable, Sendable {
    package let thing: Thing
    package let sizeBytes: Int64
  }

  /// No image has such a key, because it lacks a colon.
  package static let volumePrefix = "volume/"

  package let settings: EngineSettings
  let glob: Glob
  package private(set) var family = ImageFamily()
  package private(set) var containers: [EngineContainer] = []
  private(set) var mounts = ImageMounts()
  /// For this long after a container was seen with a mounted image, the unseen containers of its image count as mounting it.
  package var mountMemoryMilliseconds: Int64 = 0
  /// The sizes of the volumes that may be deleted, by name.
  private var volumes: [String: Int64] = [:]
  /// By key. An image has one entry, under one of its names.
  package private(set) var entries: [String: Entry] = [:]
  package private(set) var keys: [Thing: String] = [:]
  /// The last uses that this process knows.
  package private(set) var usedAt: [Thing: Int64] = [:]
  /// Whether the engine says which volumes a container mounts. podman does not.
  package var hearsMounts = true
  /// The time since which no event was missed.
  private var hearsSince: Int64 = 0
  /// The keys and sizes that the sidecar has, until the next lists are compared with them.
  private var stored: [String: Int64]?
  private var news: [JanitorNews] = []

  package init(_ settings: EngineSettings, glob: @escaping Glob) {
    self.settings = settings
    self.glob = glob
  }

  /// What the sidecar has to be told, in this order.
  package mutating func takeNews() -> [JanitorNews] { exchange(&news, with: []) }

  /// The events arrive from now on.
  package mutating func beginHearing(at now: Int64) { hearsSince = now }

  /// The next lists are compared with these entries of the sidecar, and not with the last lists.
  package mutating func reconcile(with sizesByKey: [String: Int64]) { stored = sizesByKey }

  package func mayDelete(volume name: String) -> Bool {
    settings.volumes.contains { glob($0, name) } && exclusion(of: .volume(name: name)) == nil
  }

  // MARK: Lists

  /// Takes the events, and the lists that were read after them. Nil stands for a list that has not changed.
  package mutating func take(
    _ events: [EngineEvent], images: [EngineImage]? = nil, containers: [EngineContainer]? = nil,
    volumes: [String: Int64]? = nil, at now: Int64
  ) {
    // A name may have moved since the event, so both of its images count as used.
    var uses = uses(in: events, guessesVolumes: false)
    let former = family
    let seen = Set((self.containers + (containers ?? [])).map(\.id))
    if let images { family = ImageFamily(images) }
    if let containers { self.containers = containers }
    if let volumes { self.volumes = volumes.filter { mayDelete(volume: $0.key) } }
    mounts.take(self.containers, family: family, former: former, hearsSince: hearsSince, at: now)
    let guesses = !hearsMounts && events.contains { $0.subject.container.map(seen.contains) == false }
    uses.merge(self.uses(in: events, guessesVolumes: guesses), uniquingKeysWith: max)
    // An image that appears while the events arrive has just been pulled or built.
    if stored == nil || !former.images.isEmpty {
      for image in images ?? [] where Self.isNew(image, after: former) { uses[.image(id: image.id)] = now }
    }
    if images != nil || volumes != nil { compare(at: now) }
    note(uses, at: now)
  }

  /// A manifest list keeps its ID when it gets other parts, and podman has no event for that.
  private static func isNew(_ image: EngineImage, after former: ImageFamily) -> Bool {
    guard let known = former.images[image.id] else { return true }
    return image.isList && image.manifestDigests != known.manifestDigests
  }

  private mutating func compare(at now: Int64) {
    let former = entries
    let formerKeys = keys
    let known = stored.take() ?? former.mapValues(\.sizeBytes)
    makeEntries(preferring: known)
    for (key, entry) in entries.sorted(by: { $0.key < $1.key }) {
      // At the start, only another size shows that a name has moved while nothing watched.
      let hasOtherSize = known[key].map { $0 != entry.sizeBytes } == true
      let hasMoved = former[key].map { $0.thing != entry.thing } ?? (hasOtherSize && entry.thing.isImage)
      if hasMoved {
        news.append(JanitorNews(Bytes(key), .written, sizeBytes: entry.sizeBytes))
      } else if known[key] != entry.sizeBytes {
        // An image that has lost its name keeps its age, as far as this process has heard all.
        let lastUse = formerKeys[entry.thing] == nil ? now : max(usedAt[entry.thing] ?? 0, hearsSince)
        news.append(
          JanitorNews(Bytes(key), .found, sizeBytes: entry.sizeBytes, idleMilliseconds: max(0, now - lastUse)))
      }
    }
    for key in known.keys.sorted() where entries[key] == nil { news.append(JanitorNews(Bytes(key), .absent)) }
    usedAt = usedAt.filter { exists($0.key) }
  }

  /// An image keeps its key for as long as that is one of its names.
  private mutating func makeEntries(preferring known: [String: Int64]) {
    entries = [:]
    keys = [:]
    for (id, image) in family.images where !family.isStep(id) && exclusion(of: .image(id: id)) == nil {
      let names = image.names.filter { $0.utf8.count <= Limits.maxCacheKeyBytes }
      let key = names.first { known[$0] != nil } ?? names.first ?? ImageName.ofUnnamed(id)
      add(key, Entry(thing: .image(id: id), sizeBytes: family.ownBytes(of: id)))
    }
    for (name, bytes) in volumes { add(Self.volumePrefix + name, Entry(thing: .volume(name: name), sizeBytes: bytes)) }
  }

  private mutating func add(_ key: String, _ entry: Entry) {
    entries[key] = entry
    keys[entry.thing] = key
  }

  private func exists(_ thing: Thing) -> Bool {
    switch thing {
    case .image(let id): family.images[id] != nil
    case .volume(let name): volumes[name] != nil
    }
  }

  /// The engine has removed it. `isEvicted`: the sidecar knows that already.
  package mutating func noteRemoved(_ thing: Thing, isEvicted: Bool) {
    switch thing {
    case .image(let id): family.remove(id)
    case .volume(let name): volumes[name] = nil
    }
    guard let key = keys.removeValue(forKey: thing) else { return }
    entries[key] = nil
    if !isEvicted { news.append(JanitorNews(Bytes(key), .absent)) }
  }

  // MARK: Uses

  /// What these events have used later than is known, by the last lists.
  package func things(newlyUsedIn events: [EngineEvent]) -> Set<Thing> {
    Set(uses(in: events, guessesVolumes: false).filter { $0.value > usedAt[$0.key] ?? 0 }.keys)
  }

  /// With `guessesVolumes`, a container has come and gone unseen, and may have had any volume.
  private func uses(in events: [EngineEvent], guessesVolumes: Bool) -> [Thing: Int64] {
    var latest: [EngineEvent.Subject: Int64] = [:]
    for event in events { latest[event.subject] = max(latest[event.subject] ?? 0, event.atMilliseconds) }
    var uses: [Thing: Int64] = [:]
    for (subject, time) in latest {
      var things = things(in: subject, at: time)
      if guessesVolumes, subject.container != nil { things += volumes.keys.map(Thing.volume) }
      for thing in things { uses[thing] = max(uses[thing] ?? 0, time) }
    }
    return uses
  }

  private func things(in subject: EngineEvent.Subject, at time: Int64) -> [Thing] {
    switch subject {
    case .image(let text): return family.images(called: text).map(Thing.image)
    case .volume(let name): return [.volume(name: name)]
    case .container(let id, let typed):
      if let container = containers.first(where: { $0.id == id }) { return things(of: container) }
      let own = typed.map(family.images(called:)) ?? []
      let mounted = own.flatMap { mounts.usualImages(of: $0, since: time - mountMemoryMilliseconds) }
      return own.union(mounted).map(Thing.image)
    case .removal, .other: return []
    }
  }

  /// Its image, and the images and volumes that it mounts.
  package func things(of container: EngineContainer) -> [Thing] {
    var images = mounts.images(of: container, in: family)
    if let own = container.image { images.insert(own) }
    return images.map(Thing.image) + container.volumes.map(Thing.volume)
  }

  /// podman forgets to unmount an image after its container, if the name has moved on. Such a mount is no reason to stay.
  package func wasMountedByContainer(_ id: String) -> Bool { mounts.everMounted.contains(id) }

  /// The use of an image is a use of its bases.
  package mutating func note(_ uses: [Thing: Int64], at now: Int64) {
    var all = uses
    for case (.image(let id), let time) in uses {
      let owner = family.owner(of: id)
      for other in family.bases(of: owner).union([owner]).map(Thing.image) { all[other] = max(all[other] ?? 0, time) }
    }
    for (thing, time) in all where exists(thing) && time > usedAt[thing] ?? 0 {
      usedAt[thing] = min(time, now)
      guard let key = keys[thing], let entry = entries[key] else { continue }
      let isLate = time < hearsSince
      news.append(
        JanitorNews(
          Bytes(key), isLate ? .touched : .opened, sizeBytes: entry.sizeBytes,
          idleMilliseconds: isLate ? max(1, now - time) : 0))
    }
  }

  /// The clock was set back. The uses that now lie in the future come just before this moment, in their order.
  package mutating func setBack(to now: Int64) {
    let later = Set(usedAt.values.filter { $0 > now }).sorted(by: >)
    let corrected = Dictionary(uniqueKeysWithValues: later.enumerated().map { ($1, now - Int64($0) - 1) })
    usedAt = usedAt.mapValues { corrected[$0] ?? $0 }
  }

  /// The engine has forgotten events up to this time, so everything may have been used then.
  package mutating func noteLoss(until time: Int64, at now: Int64) {
    for (key, entry) in entries {
      news.append(JanitorNews(Bytes(key), .touched, sizeBytes: entry.sizeBytes, idleMilliseconds: max(1, now - time)))
    }
  }

  /// Renews what a container or another image holds, so that it is not listed as due.
  package mutating func renewHeld(_ obstacles: [Thing: Obstacle]) {
    for (thing, obstacle) in obstacles where obstacle.renews {
      guard let key = keys[thing], let entry = entries[key] else { continue }
      // As a use of the past, it does not end the silence of a cache that rests.
      news.append(JanitorNews(Bytes(key), .touched, sizeBytes: entry.sizeBytes, idleMilliseconds: 1))
    }
  }
}

extension EngineEvent.Subject {
  fileprivate var container: String? { if case .container(let id, _) = self { id } else { nil } }
}

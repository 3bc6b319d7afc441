import CacheSidecar
import Primitives
import Raft
import SidecarCore

/// The build caches. They hit, register and delete entries at any reachable sidecar, one request at a time.
struct CacheUsers {
  static let count = 3
  static let keyCount = 5

  private var busy: [Int: NodeID] = [:]
  private(set) var accepted = 0
  private(set) var refused = 0

  func isBusy(_ user: Int) -> Bool { busy[user] != nil }

  mutating func asks(_ user: Int, at id: NodeID) { busy[user] = id }

  mutating func answered(_ user: Int, accepted isAccepted: Bool) {
    busy[user] = nil
    if isAccepted { accepted += 1 } else { refused += 1 }
  }

  mutating func sidecarDied(_ id: NodeID) { busy = busy.filter { $0.value != id } }
}

extension World {
  func cacheUserActs(_ user: Int) {
    guard !clients.isStopped else { return }
    schedule(.cacheUser(user), afterMilliseconds: random(50, 900))
    guard !cacheUsers.isBusy(user) else { return }
    guard let sidecar = anySidecar() else { return }
    let id = sidecar.member.id
    func key() -> Bytes { Bytes("e\(random(0, Int64(CacheUsers.keyCount) - 1))") }
    let entry = EntryName(cache: random(0, 2) > 0 ? "c" : "d", key: key())
    // Entries of cache d have no refs.
    let request: EntryRequest =
      switch random(0, 99) {
      case ..<75: .hit
      case ..<(entry.cache == "d" ? 95 : 85): .register(EntryRegistration(sizeBytes: random(1, 3)))
      case ..<95: .register(EntryRegistration(refs: (0..<random(0, 2)).map { _ in key() }))
      default: .evict
      }
    cacheUsers.asks(user, at: id)
    let asked = now
    sidecar.start {
      guard let product = sidecar.product, let cache = product.caches[entry.cache] else { return }
      let result = await product.perform([(entry.key, request)], in: cache, hook: .http)[0]
      if sidecar.isStopped { return }
      let (world, isAccepted) = (sidecar.world, (try? result.get().keepsAlive) ?? false)
      world.cacheUsers.answered(user, accepted: isAccepted)
      world.trace.note(
        world.now, "user \(user) at \(id): \(request) \(entry.path) asked \(asked / Self.millisecond): \(result)")
      if isAccepted { world.cacheOracle.accepted(entry, asked: asked) }
    }
  }
}

extension EntryOutcome {
  /// Whether the outcome says that the entry is alive.
  var keepsAlive: Bool {
    switch self {
    case .coalesced, .renewed, .registered, .updated, .revived, .known: true
    case .unknown, .evicting, .evictionStarted: false
    }
  }
}

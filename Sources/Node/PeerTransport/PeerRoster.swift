import NIOCore
import PeerProtocol
import Primitives

/// The two lanes to one peer, and its counters.
struct PeerLanes: Sendable {
  var id: UInt64
  var counters: PeerCounters
  var urgent: MessageLane
  var bulk: MessageLane

  func lane(_ lane: PeerLane) -> MessageLane { lane == .urgent ? urgent : bulk }

  func use(_ urls: [PeerURL]) {
    urgent.use(urls)
    bulk.use(urls)
  }

  func retryNow() {
    urgent.retryNow()
    bulk.retryNow()
  }

  func close() {
    urgent.close()
    bulk.close()
  }
}

/// A connection that a peer has dialled.
struct IncomingConnection: Sendable {
  var purpose: PeerPurpose
  var close: @Sendable (PeerConnectionEnd) -> Void
}

/// The peers that a transport knows, and the connections that they have dialled. Changes return actions, which the
/// caller performs after it has released the lock.
struct PeerRoster: Sendable {
  struct Peer: Sendable {
    var link: PeerLanes
    /// URLs from the list of members.
    var urls: [PeerURL]
    /// URLs that the peer stated when it last dialled. The peer may have moved since the list here was updated, and
    /// this member receives the new list only if it can respond to the peer.
    var toldURLs: [PeerURL] = []
    /// Whether the peer is missing in this member's list of members. The cluster may have grown while this member was
    /// down, and only an admitted peer can send it the new list. A guest is removed when its connections end.
    var isGuest: Bool
    var incoming: [UInt64: IncomingConnection] = [:]
    /// The snapshot that is being sent, with its number.
    var upload: (number: UInt64, upload: SnapshotUpload)?

    /// All URLs at which the peer may be reachable.
    var allURLs: [PeerURL] { urls + toldURLs.filter { !urls.contains($0) } }
  }

  enum Action: Sendable {
    case use(PeerLanes, [PeerURL])
    case drop(Peer)
    case close(IncomingConnection)
  }

  /// An admitted incoming connection, with its number.
  struct Entry: Sendable {
    var number: UInt64
    var link: PeerLanes
    var upload: SnapshotUpload?
    var actions: [Action]
  }

  private(set) var peers: [UInt64: Peer] = [:]
  private(set) var removed: Set<UInt64> = []
  private var lastNumber: UInt64 = 0
  private var guestCount: Int { peers.values.count { $0.isGuest } }

  /// - Parameter makeLink: creates the link to a new peer.
  mutating func set(
    _ addresses: [(id: UInt64, urls: [PeerURL])], removed: Set<UInt64>, makeLink: (UInt64) -> PeerLanes
  ) -> [Action] {
    self.removed = removed
    let wanted = Set(addresses.map(\.id))
    var actions: [Action] = []
    for (id, peer) in peers where !wanted.contains(id) && (!peer.isGuest || removed.contains(id)) {
      peers[id] = nil
      actions.append(.drop(peer))
    }
    for (id, urls) in addresses {
      var peer = peers[id] ?? Peer(link: makeLink(id), urls: [], isGuest: false)
      peer.isGuest = false
      peer.urls = urls
      peers[id] = peer
      actions.append(.use(peer.link, peer.allURLs))
    }
    return actions
  }

  /// Admits a peer's connection; returns nil if the sender is not allowed to connect.
  mutating func admit(
    _ sender: UInt64, _ urls: [PeerURL], _ connection: IncomingConnection, makeLink: (UInt64) -> PeerLanes
  ) -> Entry? {
    var actions: [Action] = []
    if peers[sender] == nil {
      guard !removed.contains(sender), !urls.isEmpty, guestCount < Limits.maxPeerGuests else { return nil }
      peers[sender] = Peer(link: makeLink(sender), urls: [], isGuest: true)
    }
    guard var peer = peers[sender] else { return nil }
    if peer.toldURLs != urls {
      peer.toldURLs = urls
      actions.append(.use(peer.link, peer.allURLs))
    }
    // A lane has one connection. An older one remains from a broken network or from before the peer's restart.
    for (number, old) in peer.incoming where old.purpose == connection.purpose && old.purpose != .snapshot {
      peer.incoming[number] = nil
      actions.append(.close(old))
    }
    let number = nextNumber()
    peer.incoming[number] = connection
    peers[sender] = peer
    return Entry(number: number, link: peer.link, upload: peer.upload?.upload, actions: actions)
  }

  /// Removes a connection that has ended.
  mutating func forget(_ number: UInt64, of sender: UInt64) -> [Action] {
    guard var peer = peers[sender], peer.incoming.removeValue(forKey: number) != nil else { return [] }
    guard peer.isGuest, peer.incoming.isEmpty else {
      peers[sender] = peer
      return []
    }
    peers[sender] = nil
    return [.drop(peer)]
  }

  mutating func nextNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  /// - Returns: nil if the peer does not exist; otherwise the previous upload, if one is under way.
  mutating func setUpload(_ upload: SnapshotUpload, number: UInt64, to id: UInt64) -> SnapshotUpload?? {
    guard let peer = peers[id] else { return nil }
    peers[id]?.upload = (number, upload)
    return .some(peer.upload?.upload)
  }

  mutating func uploadEnded(_ number: UInt64, to id: UInt64) {
    if peers[id]?.upload?.number == number { peers[id]?.upload = nil }
  }

  mutating func removeAll() -> [Action] {
    defer { peers = [:] }
    return peers.values.map { .drop($0) }
  }
}

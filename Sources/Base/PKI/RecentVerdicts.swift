/// Remembers the peers that a trust store has accepted in the current second. Certificates and revocation lists begin
/// and end at whole seconds, so the result for the same chain cannot change within a second, and its signatures need
/// not be verified again.
struct RecentVerdicts {
  struct Question: Hashable {
    var chainDER: [[UInt8]]
    var role: PeerRole
    var name: PeerName?
  }

  /// The cache's limit; any further peers of the same second are verified each time.
  static let maxPeers = 256

  private var time: Int64 = 0
  private var peers: [Question: VerifiedPeer] = [:]

  func peer(_ question: Question, at time: Int64) -> VerifiedPeer? { time == self.time ? peers[question] : nil }

  mutating func note(_ peer: VerifiedPeer, _ question: Question, at time: Int64) {
    if time != self.time {
      self.time = time
      peers.removeAll()
    }
    if peers.count < Self.maxPeers { peers[question] = peer }
  }
}

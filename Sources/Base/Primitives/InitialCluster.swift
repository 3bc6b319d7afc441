/// The initial members of a new cluster. Every member is started with the same names, peer URLs and token, so each
/// derives the same IDs without communication.
package struct InitialCluster: Hashable, Sendable {
  package struct Member: Hashable, Sendable {
    package var name: String
    /// Sorted.
    package var peerURLs: [String]

    package init(name: String, peerURLs: [String]) {
      self.name = name
      self.peerURLs = peerURLs.sorted()
    }
  }

  package var token: String
  /// Sorted by name.
  package var members: [Member]

  package init(token: String, members: [Member]) {
    self.token = token
    self.members = members.sorted { $0.name < $1.name }
  }

  package func member(named name: String) -> Member? { members.first { $0.name == name } }
}

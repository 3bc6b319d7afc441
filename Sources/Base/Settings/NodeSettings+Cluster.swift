import Primitives

extension NodeSettings {
  /// The connections between this member and the others.
  package struct Cluster: Sendable, Equatable {
    package enum State: String, Sendable { case new, existing }

    package var listenPeerURLs: [ListenURL]
    package var initial: InitialCluster
    /// The discovery setting that was given instead of `--initial-cluster`. Discovery is not implemented.
    package var search: String?
    package var state: State
    /// Refuses membership changes that could cost the quorum.
    package var strictReconfigurationCheck: Bool
    /// Learners become voters automatically once they have caught up.
    package var promotesLearners: Bool
    /// Starts a new cluster with this member alone and its data, to recover from a permanently lost quorum.
    package var isForcedNew: Bool
    /// Applied entries that are kept for slow followers. A follower that is further behind receives a snapshot.
    package var keptEntries: Int
    package var peerTLS: PeerTLS?
  }
}

extension NodeSettings.Cluster {
  init(
    _ values: SettingValues, name: String, dataDirectory: String, advertised: [ListenURL]
  ) throws(SettingsError) {
    var own: [String] = []
    for url in advertised {
      own.append(try InitialCluster.peerURL(url.description, setting: "--initial-advertise-peer-urls"))
    }
    let token = values.text("initial-cluster-token")
    if let text = values.given("initial-cluster") {
      initial = try InitialCluster.parse(text, token: token)
    } else {
      initial = InitialCluster(token: token, members: [.init(name: name, peerURLs: own)])
    }
    // etcd would listen on its default port without encryption. A member that has not been told of any others does not
    // need that port. Without a sidecar, any list of members opens it, as in etcd.
    let expectsPeers = values.namesSidecar ? initial.members.count > 1 : values.given("initial-cluster") != nil
    let listens = expectsPeers || values.isGiven("listen-peer-urls")
    listenPeerURLs = listens ? try values.urls("listen-peer-urls") : []
    if listens, listenPeerURLs.isEmpty { throw SettingsError("--listen-peer-urls must name at least one URL") }
    search = values.given("initial-cluster") == nil ? Self.search(values) : nil
    let text = values.text("initial-cluster-state")
    guard let state = State(rawValue: text) else {
      throw SettingsError("--initial-cluster-state '\(text)' is neither new nor existing")
    }
    self.state = state
    strictReconfigurationCheck = values.flag("strict-reconfig-check")
    promotesLearners = values.flag("promote-learners")
    isForcedNew = values.flag("force-new-cluster")
    keptEntries = Int(values.integer("snapshot-count"))
    peerTLS = try NodeSettings.PeerTLS(values, dataDirectory: dataDirectory, listening: listenPeerURLs)
  }
  private static func search(_ values: SettingValues) -> String? {
    let names = ["discovery", "discovery-srv", "discovery-endpoints"]
    if let name = names.first(where: { values.given($0) != nil }) { return "--\(name)" }
    let proxy = values.text("proxy")
    return ["on", "readonly"].contains(proxy) ? "--proxy \(proxy)" : nil
  }
}

extension NodeSettings {
  /// Checks the settings for the first start of a member. Once it has data, they are ignored.
  /// - Parameter addresses: resolves a host.
  package func checkFirstStart(addresses: (String) -> [String] = { _ in [] }) throws(SettingsError) {
    if let search = cluster.search {
      throw SettingsError(
        "\(search) is not offered, and without it this member would form a cluster by itself: list the initial members "
          + "with --initial-cluster, such as a=http://a:2380,b=http://b:2380")
    }
    try cluster.initial.check(
      name: name, advertisedPeerURLs: advertisePeerURLs.map(\.description), addresses: addresses)
  }
}

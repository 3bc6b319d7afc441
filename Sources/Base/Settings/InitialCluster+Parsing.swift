import Primitives

extension InitialCluster {
  /// Parses `--initial-cluster`: `name=peerURL`, separated by commas. A name with several URLs is repeated. URLs are
  /// normalized, because the members' IDs are derived from them.
  package static func parse(
    _ text: String, token: String, setting: String = "--initial-cluster"
  ) throws(SettingsError) -> InitialCluster {
    var names: [String] = []
    var urls: [String: [String]] = [:]
    for part in ListText.tidied(text).split(separator: ",") {
      let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      guard pair.count == 2, !pair[0].isEmpty else {
        throw SettingsError("\(setting) '\(part)' is not of the form name=URL")
      }
      let name = ListText.trimmed(pair[0])
      guard !pair[1].isEmpty else { throw SettingsError("\(setting): empty URL given for \"\(name)\"") }
      if urls[name] == nil { names.append(name) }
      urls[name, default: []].append(try peerURL(ListText.trimmed(pair[1]), setting: setting))
    }
    guard !names.isEmpty else { throw SettingsError("\(setting) '\(text)' is not of the form name=URL") }
    let cluster = InitialCluster(
      token: token, members: names.map { Member(name: $0, peerURLs: urls[$0] ?? []) })
    let all = cluster.members.flatMap(\.peerURLs)
    guard Set(all).count == all.count else {
      throw SettingsError("\(setting): initial cluster \(cluster.text) has duplicate url")
    }
    return cluster
  }

  /// The text for `--initial-cluster`.
  package var text: String {
    members.flatMap { member in member.peerURLs.map { "\(member.name)=\($0)" } }.joined(separator: ",")
  }

  /// etcd's checks before a member without data starts (`VerifyBootstrap`, `VerifyJoinExisting`): this member must be
  /// in the list with the URLs that it advertises. Once a member has data, the setting is ignored.
  /// - Parameter addresses: resolves a host. It is called only for URLs whose texts differ.
  package func check(
    name: String, advertisedPeerURLs: [String], addresses: (String) -> [String] = { _ in [] }
  ) throws(SettingsError) {
    guard let own = member(named: name) else {
      throw SettingsError("couldn't find local name \"\(name)\" in the initial cluster configuration \(text)")
    }
    let advertised = advertisedPeerURLs.sorted()
    let silent = PeerURL.urls(own.peerURLs, missingIn: advertised, addresses: addresses)
    guard silent.isEmpty else {
      throw SettingsError(
        "--initial-cluster has \(Self.shown(name, silent)) but missing from --initial-advertise-peer-urls="
          + advertised.joined(separator: ","))
    }
    let unknown = PeerURL.urls(advertised, missingIn: own.peerURLs, addresses: addresses)
    guard unknown.isEmpty else {
      throw SettingsError(
        "--initial-advertise-peer-urls has \(Self.shown(name, unknown)) but missing from --initial-cluster="
          + Self.shown(name, own.peerURLs))
    }
  }

  private static func shown(_ name: String, _ urls: [String]) -> String {
    urls.map { "\(name)=\($0)" }.joined(separator: ",")
  }

  /// Normalizes a peer URL.
  package static func peerURL(_ text: String, setting: String) throws(SettingsError) -> String {
    do throws(PeerURL.Fault) { return try PeerURL(ListenURL.withPlainScheme(text)).description } catch {
      let why =
        switch error {
        case .scheme: "it must start with http:// or https://"
        case .authority: "it must name host:port"
        case .path: "it must not contain a path"
        }
      throw SettingsError("\(setting): '\(text)' is not a usable URL: \(why)")
    }
  }
}

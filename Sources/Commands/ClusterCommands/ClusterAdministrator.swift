import CommandSupport
import DeliveryCore
import EtcdAPI
import EtcdClient
import FoundationEssentials
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOCore
import Primitives
import SidecarCore

/// Changes a running cluster with the client's certificate of its folder.
struct ClusterAdministrator {
  /// A cluster refuses changes until its members have been connected for five seconds.
  private static let healthPatience = Duration.seconds(15)
  private static let healthPause = Duration.milliseconds(250)

  private let client: EtcdClient
  private let layout: StoreLayout

  /// `user` is `NAME:PASSWORD`, for a cluster with users.
  static func with<Value>(
    _ cluster: ClusterFolder, user: String?, _ body: (ClusterAdministrator) async throws -> Value
  ) async throws -> Value {
    let files = "\(cluster.path)/client"
    let flags = [
      "--endpoints=\(cluster.endpoints)", "--cacert=\(files)/ca.crt", "--cert=\(files)/client.crt",
      "--key=\(files)/client.key",
    ]
    let options = try ClusterOptions.parse(flags + (user.map { ["--user=\($0)"] } ?? []))
    return try await with(options, cluster.prefix.map { StoreLayout(prefix: Bytes($0)) } ?? StoreLayout(), body)
  }

  static func with<Value>(
    _ options: ClusterOptions, _ layout: StoreLayout = StoreLayout(),
    _ body: (ClusterAdministrator) async throws -> Value
  ) async throws -> Value {
    let settings = try options.settings()
    do {
      return try await EtcdClient.withClient(settings.clientConfiguration) {
        try await body(ClusterAdministrator(client: $0, layout: layout))
      }
    } catch let error as EtcdError {
      throw CommandFailure(error)
    }
  }

  /// A member that has never started has no name yet.
  func member(at place: MemberPlace) async throws -> EtcdClient.Member? {
    try await client.members().first {
      $0.name == place.name || $0.name.isEmpty && $0.peerURLs == [place.url(place.ports.peer)]
    }
  }

  func member(named name: String) async throws -> EtcdClient.Member? {
    try await client.members().first { $0.name == name }
  }

  /// Returns the new member's ID and its `initial-cluster`. It may be called again after a failure.
  func add(_ place: MemberPlace, to cluster: ClusterFolder) async throws -> (id: UInt64, initialCluster: String) {
    try await correctAddressOfOnlyMember(by: cluster)
    let url = place.url(place.ports.peer)
    if try await member(at: place)?.name.isEmpty != true {
      var request = EtcdMemberAddRequest()
      request.peerUrls = [url]
      try await change("MemberAdd", request.wireBuffer)
    }
    let places = cluster.members.map(\.place) + [place]
    let members = try await client.members()
    let entries = members.flatMap { member in
      let known = places.last { member.peerURLs.contains($0.url($0.ports.peer)) }?.name
      let name = member.name.isEmpty ? known ?? String(member.id, radix: 16) : member.name
      return member.peerURLs.map { "\(name)=\($0)" }
    }
    guard let added = members.first(where: { $0.peerURLs == [url] }) else {
      throw CommandFailure("the cluster does not list \(url) after adding it: try again")
    }
    return (added.id, entries.sorted().joined(separator: ","))
  }

  /// A node that has got TLS later still lists the peer URL of its first start.
  private func correctAddressOfOnlyMember(by cluster: ClusterFolder) async throws {
    let members = try await client.members()
    guard members.count == 1, let place = cluster.members.first(where: { $0.place.name == members[0].name })?.place,
      !members[0].peerURLs.contains(where: { $0.hasPrefix("https://") })
    else { return }
    var request = EtcdMemberUpdateRequest()
    request.id = members[0].id
    request.peerUrls = [place.url(place.ports.peer)]
    try await change("MemberUpdate", request.wireBuffer)
  }

  /// Removes a member, and adds a new one with the same peer URLs. The new one has no name until it starts, so a second
  /// call changes nothing.
  func renew(memberNamed name: String) async throws {
    let members = try await client.members()
    guard let lost = members.first(where: { $0.name == name }) else {
      let names = members.map { $0.name.isEmpty ? "a new one that has not started" : $0.name }.sorted()
      throw CommandFailure("the cluster has no member \(name), only \(names.joined(separator: ", "))", code: .unknown)
    }
    guard try await client.status().header.memberID != lost.id else {
      throw CommandFailure("\(name) is the member that has answered, so it is not lost", code: .usage)
    }
    try await remove(lost)
    var request = EtcdMemberAddRequest()
    request.peerUrls = lost.peerURLs
    try await change("MemberAdd", request.wireBuffer)
  }

  func remove(_ member: EtcdClient.Member) async throws {
    var request = EtcdMemberRemoveRequest()
    request.id = member.id
    do { try await change("MemberRemove", request.wireBuffer) } catch {
      // A member that has removed itself may not answer any more.
      guard try await !client.members().contains(where: { $0.id == member.id }) else { throw error }
    }
  }

  private func change(_ method: String, _ request: ByteBuffer) async throws {
    let end = ContinuousClock.now + Self.healthPatience
    while true {
      do {
        _ = try await client.unary("/etcdserverpb.Cluster/\(method)", Array(request.readableBytesView))
        return
      } catch {
        guard error.description.contains("unhealthy cluster") else { throw error }
        guard .now < end else {
          throw CommandFailure(
            "the cluster accepts no membership change while a member is down: start that member, or replace it first")
        }
        try await Task.sleep(for: Self.healthPause)
      }
    }
  }

  struct EndedWait {
    /// Whether the sidecar had records of hearing.
    var wasAwaited: Bool
    var subscribers: [String]
    /// The janitors that remain, and that may be those of a temporary sidecar with this folder.
    var temporaryJanitors: [String]
  }

  /// Deletes what makes the cluster wait for a sidecar: its records of hearing, the subscribers `…@NAME`, and the janitors
  /// of former members.
  func stopWaiting(for name: String, isTemporary: Bool) async throws -> EndedWait {
    let hearers = try await keys(below: layout.allHearing).filter { key in
      let hearer = key.split(separator: "/").last ?? ""
      return hearer == AttachedHearing.hearer(name) || hearer.hasPrefix("\(name)@")
    }
    let all = try await names(below: layout.allSubscribers)
    let expiring = Set(isTemporary ? try await names(below: layout.allNameExpiries) : [])
    let janitors = all.filter { expiring.contains($0) && SubscriberRole($0).isJanitor }
    let orphans: Set<String> = try await janitorsOfFormerMembers()
    let subscribers = all.filter { subscriber in
      let isOfTemporary: Bool = janitors.contains(subscriber) && Self.isOnHost(name, subscriber)
      return subscriber.hasSuffix("@\(name)") || isOfTemporary || orphans.contains(subscriber)
    }
    for key in hearers { _ = try await client.delete(key) }
    for orphan in orphans {
      _ = try await client.delete(String(decoding: layout.janitorHolder(orphan).array, as: UTF8.self))
    }
    for subscriber in subscribers {
      _ = try await client.delete(String(decoding: layout.subscriber(subscriber).array, as: UTF8.self))
    }
    return EndedWait(
      wasAwaited: !hearers.isEmpty, subscribers: subscribers,
      temporaryJanitors: janitors.filter { !subscribers.contains($0) })
  }

  private func janitorsOfFormerMembers() async throws -> Set<String> {
    let prefix: Bytes = layout.allJanitorHolders
    let stored = try await client.range(.prefix(prefix.array)).keyValues
    let members: Set<UInt64> = Set(try await client.members().map(\.id))
    let former = stored.filter { !JanitorHolder(value: Bytes(Array($0.value))).isAmong(members) }
    return Set(former.map { String(decoding: $0.key.dropFirst(prefix.count), as: UTF8.self) })
  }

  /// A sidecar without a name is called after its host and a checksum.
  private static func isOnHost(_ host: String, _ subscriber: String) -> Bool {
    guard let dash = subscriber.lastIndex(of: "-") else { return false }
    return subscriber[..<dash].hasSuffix("@\(host)") && UInt32(subscriber[dash...].dropFirst(), radix: 16) != nil
  }

  private func names(below prefix: Bytes) async throws -> [String] {
    try await keys(below: prefix).map { String(decoding: $0.utf8.dropFirst(prefix.count), as: UTF8.self) }
  }

  private func keys(below prefix: Bytes) async throws -> [String] {
    try await client.range(.prefix(prefix.array)).keyValues.map { String(decoding: $0.key, as: UTF8.self) }
  }
}

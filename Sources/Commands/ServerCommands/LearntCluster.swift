import AttachmentCore
import EtcdClient
import HostSupport
import Logging
import NIOPosix
import PKI
import Primitives
import Synchronization

/// What an attached sidecar has learnt from its cluster, and keeps in its data directory: where the members are, in the
/// file `members`, and which certificates are revoked, in `members.crl`.
final class LearntCluster: Sendable {
  private let configured: [EtcdEndpoint]
  private let authoritiesFile: String?
  private let membersPath: String
  private let revocationsPath: String
  private let logger: Logger
  private let members: Mutex<KnownMembers>
  private let lists = Mutex<[UInt8]?>(nil)

  /// Reads what an earlier run has stored.
  init(_ configuration: EtcdClientConfiguration, dataDirectory: String, logger: Logger) {
    configured = configuration.endpoints
    authoritiesFile = configuration.tls.authoritiesFile
    membersPath = "\(dataDirectory)/members"
    revocationsPath = "\(dataDirectory)/members.crl"
    self.logger = logger
    members = Mutex(KnownMembers(configured: configuration.endpoints.map(\.description)))
    if let stored = stored(at: membersPath) {
      members.withLock { $0.remember(String(decoding: stored, as: UTF8.self)) { (try? EtcdEndpoint($0)) != nil } }
    }
    if let stored = stored(at: revocationsPath), rank(of: stored) != nil { lists.withLock { $0 = stored } }
  }

  var knownMembers: KnownMembers { members.withLock { $0 } }
  var revocations: [UInt8]? { lists.withLock { $0 } }

  private func stored(at path: String) -> [UInt8]? {
    do { return try WholeFile.read(path, maxBytes: Limits.maxConfigFileBytes).get() } catch {
      if !error.isAbsent { logger.warning("\(path) is ignored: \(error)") }
      return nil
    }
  }

  private func store(_ bytes: [UInt8], at path: String) {
    guard let reason = WholeFile.replace(path, with: bytes) else { return }
    logger.warning("cannot store \(path), so the next start does not know what the cluster has told: \(reason)")
  }

  // MARK: Members

  /// Fails only when the process ends.
  func learn(members urls: [String]) async throws -> KnownMembers {
    try await NIOThreadPool.singleton.runIfActive { [self] in
      let usable = urls.compactMap { try? EtcdEndpoint($0) }.filter(isUsable)
      let former = knownMembers
      var known = former
      known.learn(usable.map(\.description), aliases: aliases(of: usable))
      members.withLock { [known] in $0 = known }
      if Set(known.usual) != Set(former.usual) {
        logger.info("the members have changed", metadata: ["endpoints": "\(known.usual.joined(separator: ","))"])
      }
      if known != former { store(Array(known.text.utf8), at: membersPath) }
      return known
    }
  }

  /// A member may name addresses that work only on its own machine, or that lack the TLS which this sidecar was given.
  private func isUsable(_ endpoint: EtcdEndpoint) -> Bool {
    guard let host = endpoint.tcp?.host, !["0.0.0.0", "::"].contains(host) else { return false }
    return configured.contains { given in
      guard let givenHost = given.tcp?.host, given.isSecure == endpoint.isSecure else { return false }
      return !HostAddresses.isLoopback(host) || HostAddresses.isLoopback(givenHost)
    }
  }

  /// The configured endpoints that name a member in another way. Asks DNS, so it blocks.
  private func aliases(of members: [EtcdEndpoint]) -> Set<String> {
    let others = configured.filter { !members.contains($0) }
    guard others.count == configured.count else { return [] }
    let sockets = Set(members.flatMap(\.sockets))
    return Set(others.filter { !sockets.isDisjoint(with: $0.sockets) }.map(\.description))
  }

  // MARK: Revocations

  /// Takes the lists unless they are older than the known ones. Fails only when the process ends.
  func learn(revocations news: [UInt8]) async throws {
    try await NIOThreadPool.singleton.runIfActive { [self] in
      guard news != revocations, let rank = rank(of: news) else { return }
      if let known = revocations.flatMap(self.rank), rank < known { return }
      lists.withLock { $0 = news }
      store(news, at: revocationsPath)
    }
  }

  /// Orders lists by their age. Nil unless the authorities that this sidecar trusts have signed them, so that no member
  /// can shut out the others.
  private func rank(of bytes: [UInt8]) -> (signed: Int64, entries: Int)? {
    guard let authoritiesFile, !bytes.isEmpty else { return nil }
    do {
      let authorities = try Certificate.load(authoritiesFile)
      let all = try RevocationList.parse(bytes, source: revocationsPath)
      let areSigned = all.allSatisfy { list in authorities.contains(where: list.isSigned) }
      guard areSigned else {
        logger.warning("the cluster's revocation list is ignored: no authority in \(authoritiesFile) has signed it")
        return nil
      }
      return (all.map(\.lastUpdate).max() ?? 0, all.map(\.count).reduce(0, +))
    } catch {
      logger.warning(
        "the cluster's revocation list is ignored: \(error); repair that file, and restart this sidecar")
      return nil
    }
  }
}

extension EtcdEndpoint {
  fileprivate var tcp: (host: String, port: Int)? {
    guard case .tcp(let host, let port) = target else { return nil }
    return (host, port)
  }

  /// Its addresses, each with the port.
  fileprivate var sockets: [String] {
    guard let (host, port) = tcp else { return [] }
    return HostAddresses.of(host).map { "\($0) \(port)" }
  }
}

import AdapterCore
import Synchronization
import Wire

/// The connections to a store's servers, each through its proxy.
final class StoreConnections: Sendable {
  /// Redirects may lead to any number of servers.
  private static let maxServers = 8
  private static let agentPatienceSeconds: Int64 = 10

  private let environment: [String: String]
  private let authoritiesFile: String?
  private let limits: WebClient.Limits
  private let clients = Mutex<[String: WebClient]>([:])

  init(environment: [String: String], authoritiesFile: String?, limits: WebClient.Limits) {
    self.environment = environment
    self.authoritiesFile = authoritiesFile
    self.limits = limits
  }

  @discardableResult
  func client(for address: BucketAddress) throws(BucketFault) -> WebClient {
    if let known = clients.withLock({ $0[address.server] }) { return known }
    let tls = try tls(for: address)
    let proxy = try ProxySettings(for: address, environment: environment).map {
      WebProxy(host: $0.host, port: $0.port, authorization: $0.authorization)
    }
    let client = WebClient(.tcp(host: address.host, port: address.port), tls: tls, proxy: proxy, limits: limits)
    clients.withLock { clients in
      if clients.count == Self.maxServers { clients = [:] }
      clients[address.server] = client
    }
    return client
  }

  /// No proxy can reach the agent of a container, or may see its keys.
  func agentClient(for address: BucketAddress) throws(BucketFault) -> WebClient {
    var limits = WebClient.Limits()
    limits.maxAnswerBytes = BucketCredentials.maxAnswerBytes
    limits.answerTimeout = .seconds(Self.agentPatienceSeconds)
    return WebClient(.tcp(host: address.host, port: address.port), tls: try tls(for: address), limits: limits)
  }

  private func tls(for address: BucketAddress) throws(BucketFault) -> ClientTLSFiles? {
    guard address.isSecure else { return nil }
    do { return try ClientTLSFiles(loading: .init(authoritiesFile: authoritiesFile)) } catch {
      throw .settings("the CA certificates of the bucket's server: \(error)")
    }
  }
}

import Dispatch
import NIOCore
import NIOPosix
import PKI
import Synchronization

/// Finds the addresses of host names for all connections of this process. While the name server is slow or fails, a name
/// keeps the addresses that it had last.
package enum HostLookup {
  package struct Failure: Error, CustomStringConvertible {
    package var description: String
  }

  private struct Host {
    var addresses: [String] = []
    /// The callers that wait for the look-up that is under way; nil if there is none.
    var waiters: [EventLoopPromise<[String]>]?
  }

  /// How long a connection waits for fresh addresses if there are former ones.
  private static let shortPatience = TimeAmount.milliseconds(200)
  /// The C library tries three name servers twice, for five seconds each.
  private static let longPatienceSeconds: Int64 = 35
  /// Redirects may lead to any number of hosts.
  private static let maxHosts = 1_024

  private static let hosts = Mutex<[String: Host]>([:])

  /// Says that a look-up is what keeps connections to this host waiting; nil if it is not.
  package static func delay(of host: String) -> String? {
    let isWaiting = hosts.withLock { $0[host].map { $0.addresses.isEmpty && $0.waiters != nil } ?? false }
    return isWaiting ? "the name server has not answered the look-up of \(host) yet" : nil
  }

  package static func addresses(of host: String, on eventLoop: any EventLoop) -> EventLoopFuture<[String]> {
    if (try? SocketAddress(ipAddress: host, port: 0)) != nil { return eventLoop.makeSucceededFuture([host]) }
    let promise = eventLoop.makePromise(of: [String].self)
    let (former, isFirst) = hosts.withLock { hosts in
      if hosts.count >= maxHosts { hosts = hosts.filter { $0.value.waiters != nil } }
      var known = hosts[host, default: Host()]
      let isFirst = known.waiters == nil
      known.waiters = (known.waiters ?? []) + [promise]
      hosts[host] = known
      return (known.addresses, isFirst)
    }
    // A queue of its own has a thread of its own, so a slow name holds up neither other names nor the handshakes.
    if isFirst { DispatchQueue(label: "look-up").async { finish(host, HostAddresses.of(host)) } }
    let timer = eventLoop.scheduleTask(in: former.isEmpty ? .seconds(longPatienceSeconds) : shortPatience) {
      let silence = "the name server has not answered the look-up of \(host) within \(longPatienceSeconds) s"
      promise.completeWith(former.isEmpty ? .failure(Failure(description: silence)) : .success(former))
    }
    return promise.futureResult.always { _ in timer.cancel() }
  }

  /// Blocks, so it must not be called on an event loop. Empty if the look-up fails.
  package static func addresses(of host: String) -> [String] {
    (try? addresses(of: host, on: MultiThreadedEventLoopGroup.singleton.any()).wait()) ?? []
  }

  private static func finish(_ host: String, _ found: [String]) {
    let ended = hosts.withLock { hosts in
      var known = hosts[host, default: Host()]
      if !found.isEmpty { known.addresses = found }
      hosts[host] = Host(addresses: known.addresses)
      return known
    }
    let failure = Failure(description: "no host is called \(host), or its look-up has failed")
    for waiter in ended.waiters ?? [] {
      waiter.completeWith(ended.addresses.isEmpty ? .failure(failure) : .success(ended.addresses))
    }
  }
}

/// Lets SwiftNIO choose between IPv4 and IPv6 among addresses that are known.
private struct KnownAddresses: Resolver, Sendable {
  let addresses: [String]
  let eventLoop: any EventLoop

  func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { answer(port, isIPv6: false) }
  func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { answer(port, isIPv6: true) }
  func cancelQueries() {}

  private func answer(_ port: Int, isIPv6: Bool) -> EventLoopFuture<[SocketAddress]> {
    eventLoop.makeCompletedFuture {
      // This reads an address with a zone too, and asks no name server.
      try addresses.filter { $0.contains(":") == isIPv6 }.map {
        try SocketAddress.makeAddressResolvingHost($0, port: port)
      }
    }
  }
}

extension ClientBootstrap {
  /// The look-up does not count towards the timeout for connecting. Must be called on `eventLoop`.
  package func connect(
    afterLookingUp host: String, port: Int, on eventLoop: any EventLoop
  ) -> EventLoopFuture<any Channel> {
    HostLookup.addresses(of: host, on: eventLoop).assumeIsolated().flatMap { addresses in
      self.resolver(KnownAddresses(addresses: addresses, eventLoop: eventLoop)).connect(host: host, port: port)
    }.nonisolated()
  }
}

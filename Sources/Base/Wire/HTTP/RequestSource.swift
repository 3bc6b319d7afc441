import NIOCore

/// How a request has reached this process. No header changes it.
package enum RequestSource: Hashable, Sendable {
  case unknown
  /// By a Unix socket, from a process of this user.
  case socket(user: UInt32)
  /// Another server has passed the request on. `caller` describes its sender, if anything is known.
  case relay(caller: String?)

  /// Linux's SO_PEERCRED, and the `struct ucred` that it returns.
  private static let peerCredentials = NIOBSDSocket.Option(rawValue: 17)
  private typealias Credentials = (process: Int32, user: UInt32, group: UInt32)

  /// Asks the kernel. It must be called on the channel's event loop, where the answer comes at once.
  init(of channel: any Channel) {
    self = .unknown
    guard case .unixDomainSocket? = channel.localAddress, let socket = channel as? any SocketOptionProvider else {
      return
    }
    let answer: EventLoopFuture<Credentials> = socket.unsafeGetSocketOption(level: .socket, name: Self.peerCredentials)
    var user: UInt32?
    answer.assumeIsolated().whenSuccess { user = $0.user }
    if let user { self = .socket(user: user) }
  }
}

import NIOCore

/// The cluster's endpoints, the client's identity, and its timeouts.
public struct EtcdClientConfiguration: Sendable {
  /// Members of one cluster, in any order. The client uses one at a time, the first chosen at random. It switches to
  /// another when that one fails, has no leader, or closes the connection.
  public var endpoints: [EtcdEndpoint]
  /// Used for `https` endpoints. By default the client trusts the system's certificates and shows none of its own.
  public var tls = TLS()
  /// Nil for no user. A client certificate may still identify one.
  public var credentials: Credentials?
  /// The time from the first packet to the server's first HTTP/2 frame, including the TLS handshake.
  public var dialTimeout: Duration = .seconds(3)
  /// The limit for calls without a timeout of their own. It covers the whole call with all its attempts.
  public var requestTimeout: Duration = .seconds(10)
  /// How long the server may be silent while calls are open before the client sends a PING. If nothing has arrived
  /// since a call was begun, the PING is sent earlier. etcd closes connections that send PINGs more often than every
  /// five seconds.
  public var keepaliveInterval: Duration = .seconds(10)
  /// How long the answer to a PING may take before the connection counts as broken.
  public var keepaliveTimeout: Duration = .seconds(4)
  public var retry = RetryPolicy()
  /// The largest message accepted from the server. Read large ranges page by page.
  public var maxResponseBytes = EtcdClientLimits.maxResponseBytes
  /// If true, members without a leader refuse writes, linearizable reads, watches and renewals at once, so that the
  /// client tries another member.
  public var requiresLeader = true

  public init(endpoints: [EtcdEndpoint]) { self.endpoints = endpoints }

  /// - Parameter endpoints: `http://host:port`, `https://host:port`, `unix:/path`, or `host:port` (cleartext).
  /// - Throws: `EtcdError.configuration` for any other form.
  public init(endpoints: [String]) throws(EtcdError) {
    var parsed: [EtcdEndpoint] = []
    for text in endpoints { parsed.append(try EtcdEndpoint(text)) }
    self.init(endpoints: parsed)
  }

  /// PEM files. They are read each time the client connects, so files that are replaced while it runs apply to new
  /// connections. If new files cannot be used, this is logged, and the last valid ones stay in use.
  public struct TLS: Sendable {
    /// The authorities that may sign the server's certificate; nil for the system's.
    public var authoritiesFile: String?
    /// The client's certificate (with any intermediate ones) and its key. Set both or neither.
    public var certificateFile: String?
    public var keyFile: String?
    /// The name that the server's certificate must state, if it differs from the host.
    public var serverName: String?
    /// Accepts any server certificate.
    public var skipsVerification = false

    public init(
      authoritiesFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil, serverName: String? = nil
    ) {
      self.authoritiesFile = authoritiesFile
      self.certificateFile = certificateFile
      self.keyFile = keyFile
      self.serverName = serverName
    }
  }

  /// A user of etcd's authentication. The client exchanges name and password for a token, and does so again whenever
  /// the token has expired.
  public struct Credentials: Sendable {
    public var user: String
    public var password: String

    public init(user: String, password: String) {
      self.user = user
      self.password = password
    }
  }

  /// How failed attempts are repeated, within a call's timeout.
  ///
  /// Reads are repeated after every temporary failure. A write is repeated only if it was certainly not applied: it was
  /// never sent, the server says that it has not processed it, or the server's error proves it. Otherwise the call ends
  /// with `EtcdError.unanswered`.
  public struct RetryPolicy: Sendable {
    /// Attempts of one call, including the first.
    public var maxAttempts = 100
    /// The pause after the first failure. It doubles up to `maxPause`, and each pause is reduced randomly to 50–100 %.
    public var firstPause: Duration = .milliseconds(25)
    public var maxPause: Duration = .seconds(1)

    public init() {}
  }
}

/// Limits of the client.
public enum EtcdClientLimits {
  public static let maxResponseBytes = 256 * 1024 * 1024
  /// Events of one watch that are buffered for its consumer. When they exceed this size, the watch is cancelled on the
  /// server. It is resumed after the last buffered event once the consumer has emptied three quarters of the buffer.
  public static let maxWatchBufferBytes = 4 * 1024 * 1024
  /// The largest size of a single revision, which is delivered as a whole.
  public static let maxRevisionBytes = 256 * 1024 * 1024
  /// Memory that a buffered event needs in addition to its bytes.
  static let eventOverheadBytes = 128
  /// Keys of one page.
  public static let pageKeys: Int64 = 1_000
  /// Calls that may wait for a connection; any more fail at once.
  static let maxWaitingCalls = 65_536
  /// How long a repeatable call waits for an answer before it is moved to another member. A member that is cut off from
  /// its peers holds requests for seconds before it refuses them.
  static let answerPatience = TimeAmount.seconds(3)
  /// How many times one call may request a new token.
  static let maxTokenRenewals = 3
}

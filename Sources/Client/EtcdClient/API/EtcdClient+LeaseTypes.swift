extension EtcdClient {
  /// The ID of a lease. 0 stands for none. Printed in hexadecimal, as by etcdctl.
  public struct LeaseID: RawRepresentable, Hashable, Sendable, CustomStringConvertible, ExpressibleByIntegerLiteral {
    public var rawValue: Int64

    public init(rawValue: Int64) { self.rawValue = rawValue }
    public init(integerLiteral value: Int64) { rawValue = value }

    public var description: String {
      let digits = String(UInt64(bitPattern: rawValue), radix: 16)
      return String(repeating: "0", count: max(0, 16 - digits.count)) + digits
    }
  }

  /// A lease that was granted.
  public struct Lease: Hashable, Sendable {
    public var id: LeaseID
    /// Whole seconds. The server raises a TTL that is below its minimum.
    public var ttl: Duration
    /// The lease lives at least until this time on this machine's clock. It is counted from before the request was
    /// sent.
    public var deadline: ContinuousClock.Instant

    /// Describes a lease that was not granted by this client.
    /// - Parameter deadline: the time until which the lease certainly lives.
    public init(id: LeaseID, ttl: Duration, deadline: ContinuousClock.Instant) {
      self.id = id
      self.ttl = ttl
      self.deadline = deadline
    }
  }

  public struct LeaseTimeToLive: Hashable, Sendable {
    public var id: LeaseID
    /// Whole seconds, rounded down. Also 0 for a lease that has expired but has not been removed by the server yet.
    public var remaining: Duration
    public var granted: Duration
    /// The keys attached to the lease, if they were requested.
    public var keys: [[UInt8]]
  }

  /// Why a kept lease was lost.
  public enum LeaseLoss: Hashable, Sendable, Error {
    /// The server reports that the lease has expired or was revoked.
    case gone
    /// No renewal was confirmed in time. The server may still know the lease, but it must not be relied on.
    case overdue
    /// This client has stopped renewing the lease.
    case released
    /// The user may not renew the lease, or the client was closed.
    case failed(EtcdError)
  }
}

/// How long a leadership or a lock outlasts the silence of its holder.
///
/// The holder considers the place its own until `ttl` less `margin` after it sent the last renewal that was confirmed,
/// on its own clock. Nobody else can have the place until `ttl` after the server has received that renewal. The margin
/// must be long enough to stop the work that depends on the place, and to cover the difference between two clocks'
/// rates over one TTL.
public struct TenureOptions: Hashable, Sendable {
  /// The lease's TTL, in whole seconds, at least 1. If the holder dies, the place is free within this time, plus the
  /// time that the store takes to notice (half a second with etcd).
  public var ttl: Duration
  /// Time between two renewals; nil: a fifth of the TTL.
  public var renewal: Duration?
  /// How long before the lease's end the place counts as lost; nil: a sixth of the TTL.
  public var margin: Duration?

  public init(ttl: Duration = .seconds(60), renewal: Duration? = nil, margin: Duration? = nil) {
    self.ttl = ttl
    self.renewal = renewal
    self.margin = margin
  }

  package var effectiveRenewal: Duration { renewal ?? ttl / 5 }
  package var effectiveMargin: Duration { margin ?? ttl / 6 }

  package func check() throws(CoordinationError) {
    guard ttl >= .seconds(1) else { throw .configuration("a TTL of \(ttl) is below one second") }
    guard effectiveRenewal > .zero, effectiveMargin >= .zero else {
      throw .configuration("the time between renewals must be positive, and the margin not negative")
    }
    guard effectiveRenewal + effectiveMargin < ttl else {
      throw .configuration(
        """
        a TTL of \(ttl) leaves no time to renew it every \(effectiveRenewal) and to stop \(effectiveMargin) before it \
        expires
        """
      )
    }
  }
}

/// Why a place was lost.
public enum TenureLoss: Hashable, Sendable, CustomStringConvertible {
  /// The store has reported that the lease has ended: it expired or was revoked.
  case leaseGone
  /// The lease was not renewed in time, so another candidate may soon get the place.
  case overdue
  /// The key was deleted.
  case keyGone
  /// The holder has released it.
  case released
  /// The user is not permitted to renew the lease, or the client was closed.
  case failed(String)

  public var description: String {
    switch self {
    case .leaseGone: "the lease has ended"
    case .overdue: "the lease was not renewed in time"
    case .keyGone: "the key was deleted"
    case .released: "the holder released it"
    case .failed(let reason): reason
    }
  }
}

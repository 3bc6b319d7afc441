import CacheSidecar
import DeliveryCore
import Wire

/// The sender of a subscriber's requests, and what its role allows. A caller on this process's own socket has neither
/// a sidecar nor a role.
struct EventCaller: Sendable {
  var attachedSidecar: String?
  var role: CallerRole?
  var isTemporary = false

  /// The cache of a temporary sidecar's own janitor; nil for any other subscription.
  func cacheOfTemporaryJanitor(_ subscription: Subscription) -> String? {
    let isJanitor = SubscriberRole(subscription.name).isJanitor && subscription.expireMilliseconds != nil
    return isTemporary && isJanitor ? subscription.cache : nil
  }

  /// The hub then checks to which role the name belongs.
  func admit(_ given: Subscription) throws(OpFailure) -> Subscription {
    if let role, role.kind == .engine, SubscriberRole(given.name).isJanitor {
      throw OpFailure(.forbidden, role.refusal(to: "subscribe as \(given.name), which is the name of a janitor"))
    }
    var subscription = given
    subscription.attachedSidecar = attachedSidecar
    subscription.role = role?.nameHolder
    return subscription
  }

  /// Returns the request of the subscriber `name` as it is to be carried out.
  func admit(_ op: SubscriberOp, of name: String, at hub: EventHub) async throws(OpFailure) -> SubscriberOp {
    if let role, op.setsTTL { throw OpFailure(.unknownOp, "keep: " + role.refusal(to: "set a TTL")) }
    guard case .report(var report, let wantedKeys) = op else {
      return try await hub.limiting(op, of: name, to: EvictionRight(of: role))
    }
    if let role, role.kind == .engine {
      throw OpFailure(.forbidden, role.refusal(to: "report on a cache's folder or disk"))
    }
    // The disks of two machines may have the same ID.
    if let attachedSidecar { report.disk?.id += "@\(attachedSidecar)" }
    if let role, role.kind == .worker {
      // The sidecar evicts from all machines for a disk that its janitor does not keep, or that two janitors share.
      if report.duty != .janitor { report.disk = nil }
      report.disk?.id += "@\(role.nameHolder)"
    }
    return .report(report, wantedKeys: wantedKeys)
  }
}

extension HTTPRequest {
  var eventCaller: EventCaller { EventCaller(attachedSidecar: attachedSidecar, role: role) }
}

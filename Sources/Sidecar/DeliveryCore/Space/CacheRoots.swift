import SidecarCore

/// The process that keeps the limits on space of one root, as its janitor says in each report.
package enum SpaceDuty: Hashable, Sendable {
  /// The sidecar evicts entries for it. That is so for a bucket, a share and a user's own program.
  case sidecar
  case janitor
}

/// Where the blobs of a cache lie, as far as its subscribers tell, and who decides about their space. That includes the
/// janitors that are away.
package struct CacheRoots: Sendable {
  package struct Subscriber: Sendable {
    /// The sidecar to which it has last connected.
    package enum Server: Sendable {
      case this
      case other
      case none
    }

    package let role: SubscriberRole
    package let server: Server
    /// Nil until it has reported to this sidecar, or has had the time for that.
    package var duty: SpaceDuty?
    package var hasReported = false

    package init(_ name: String, server: Server) {
      role = SubscriberRole(name)
      self.server = server
    }
  }

  /// Whether several roots have a part in the cache, or soon may.
  package let isShared: Bool
  private let policy: CachePolicy
  private let roots: [Subscriber]
  private let hasOtherSubscribers: Bool
  private let hasSubscriberElsewhere: Bool

  /// The subscriber that cleans the cache's root, unless the user names another.
  package static func janitor(of cache: String) -> String { "\(SubscriberRole.janitorPrefix)-\(cache)" }

  /// The janitors of attached roots have the sidecar's name after this.
  package static func prefixOfAttachedJanitors(of cache: String) -> String { "\(janitor(of: cache))@" }

  /// `mayGainRoots`: another machine may register its blobs before its janitor has subscribed.
  package init(_ policy: CachePolicy, subscribers all: [Subscriber], mayGainRoots: Bool) {
    let subscribers = all.filter { !$0.role.isDryRun }
    // A janitor needs a name of the user's choice when there is a second one.
    let hasChosenNames = subscribers.contains { $0.hasReported && !$0.role.hasRoot }
    self.policy = policy
    roots = subscribers.filter { $0.role.hasRoot || hasChosenNames }
    hasOtherSubscribers = roots.count < subscribers.count
    hasSubscriberElsewhere = subscribers.contains { $0.server == .other }
    isShared = policy.leavesSpaceToRoots && (roots.count > 1 || mayGainRoots)
  }

  package var hasRoots: Bool { !roots.isEmpty }

  /// Whether the deletion of a blob in one root must leave its entry alone.
  package var mayHaveCopies: Bool { roots.count > 1 }

  /// Whether a disk may keep its limits although no janitor reports to this sidecar.
  package var mayBeKeptElsewhere: Bool { hasSubscriberElsewhere || isShared && !roots.isEmpty }

  /// Whether this sidecar has to keep the sum of all entries within the size limit.
  package func needsSizeKept(isEvictor: Bool) -> Bool {
    guard policy.leavesSpaceToRoots, let first = roots.first else { return isEvictor }
    guard roots.count == 1 else {
      return roots.contains { root in root.server == .this && root.duty == .sidecar }
    }
    guard first.server == .this || first.server == .none && isEvictor else { return false }
    let isAttached = first.role.machine(withRootOf: policy.name) != nil
    // A janitor may delete before its first report has arrived. Two that choose victims would free twice as much.
    let mayKeepItself = first.server == .this || isAttached && policy.scope != .node
    let keepsItself = first.duty.map { $0 == .janitor } ?? mayKeepItself
    // Another subscriber may be a cache server with blobs of its own. The root reports its deletions, so the sum of the
    // root's entries stays below the limit anyway.
    return !keepsItself || hasOtherSubscribers
  }
}

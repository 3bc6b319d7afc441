import LogStorage
import NIOCore
import NodeCore
import Primitives
import Raft
import StateMachine

/// A member's place in its cluster, as its raft thread sees it.
package struct MemberOutlook: Hashable, Sendable {
  /// The leader's name; nil while there is none. Also nil while this member leads, but has not applied its whole log.
  package var leader: String?
  package var isLeader: Bool
  package var memberCount: Int
}

/// How far another member is, as its leader sees it.
package struct MemberProgress: Hashable, Sendable {
  package var id: UInt64
  /// Entries of the leader's log that the member has not confirmed; nil until it has confirmed any.
  package var lag: UInt64?
  /// The time since the leader last heard from it; nil if it never did.
  package var silentMilliseconds: Int64?

  /// Empty unless this member leads.
  static func ofOthers(_ raft: borrowing RaftCore, at now: MonotonicTime) -> [MemberProgress] {
    let last = raft.lastIndex
    return raft.progress.map { peer in
      MemberProgress(
        id: peer.id, lag: peer.match == 0 ? nil : last - min(peer.match, last),
        silentMilliseconds: peer.heardAt.map { max(0, now.milliseconds - $0.milliseconds) })
    }
  }
}

// The node as a service: whether it lives, and settings that change while it runs.

extension Node {
  /// Asks the raft thread, which answers on that thread. There is no answer while it hangs or waits for the disk, and
  /// none after `stop`.
  package func inquire(_ answer: @escaping @Sendable (MemberOutlook) -> Void) { inbox.post(.inquiry(answer)) }

  /// Asks the thread that writes the log. The raft thread leaves large writes to it, and all writes on a slow disk.
  package func inquireOfLog(_ answer: @escaping @Sendable () -> Void) { log.inquire(answer) }

  /// How far the other members are. Only the leader knows it, so the result is empty on the others. Waits for the raft
  /// thread, which does not answer while it hangs, nor after `stop`: then this returns when its task is cancelled.
  package func progressOfOthers() async -> [MemberProgress] {
    let (answers, answer) = AsyncStream<[MemberProgress]>.makeStream()
    inbox.post(
      .survey { progress in
        answer.yield(progress)
        answer.finish()
      })
    return await answers.first { _ in true } ?? []
  }

  /// Returns when this member has a leader and has applied everything that was acknowledged before the call. Throws
  /// only when its task is cancelled.
  package func catchUp(on eventLoop: any EventLoop) async throws {
    await milestones.leader.reached()
    while true {
      let (outcomes, outcome) = AsyncStream<Result<Void, ProposalError>>.makeStream()
      eventLoop.execute { self.readBarrier(on: eventLoop) { outcome.yield($0) } }
      if case .success? = await outcomes.first(where: { _ in true }) { return }
      try await Task.sleep(for: .milliseconds(configuration.heartbeatIntervalMilliseconds))
    }
  }

  /// Lets all leases age by this time. It has no effect unless this member is alone and leads.
  package func advanceLeaseClock(byMilliseconds milliseconds: Int64) async {
    inbox.post(.advanceClock(milliseconds: milliseconds))
    // The answer only shows that the new time is published. If it is not stored, the leases last longer.
    await withCheckedContinuation { done in propose([.tick]) { _ in done.resume() } }
  }

  /// Takes the settings that may change while the member runs: the quota, compaction, and the rules for members and
  /// alarms. Ignores all others.
  package func adjust(to configuration: NodeConfiguration) {
    quota.setting = configuration.quotaBackendBytes
    inbox.post(.adjusted(configuration, memberSettings(of: configuration)))
  }
}

import Raft
import Synchronization

/// The events that happen once in a member's life. The raft thread notes them, and the program waits for them.
package final class Milestones: Sendable {
  /// The check of the member's data has let it take part in the cluster.
  package let admission = Milestone()
  /// The member takes part, and the cluster lists it with its current name and client URLs. Clients that look up the
  /// members take one without URLs for one that has not started.
  package let listing = Milestone()
  /// The member knows a leader.
  package let leader = Milestone()
  /// The member serves no further requests: the cluster has removed it, or it has lost data.
  package let end = Milestone()
  private let provenLoss = Mutex<DataLoss?>(nil)

  /// The reason for `end`, unless the member was removed.
  package var loss: DataLoss? { provenLoss.withLock { $0 } }

  func note(_ loss: DataLoss) {
    provenLoss.withLock { $0 = loss }
    end.note()
  }
}

/// An event that happens once, with the actions that wait for it.
package final class Milestone: Sendable {
  private let isNoted = Atomic<Bool>(false)
  private let actions = Mutex<[@Sendable () -> Void]>([])

  package init() {}

  package var isReached: Bool { isNoted.load(ordering: .acquiring) }

  /// Records the event. Returns false if it was recorded before.
  @discardableResult
  package func note() -> Bool {
    guard !isReached, !isNoted.exchange(true, ordering: .acquiringAndReleasing) else { return false }
    let waiting = actions.withLock { actions in
      defer { actions = [] }
      return actions
    }
    for action in waiting { action() }
    return true
  }

  /// `action` runs once, on any thread; at once if the event has already happened.
  package func whenReached(_ action: @escaping @Sendable () -> Void) {
    let waits = actions.withLock { actions in
      guard !isReached else { return false }
      actions.append(action)
      return true
    }
    if !waits { action() }
  }

  /// Returns when the event has happened, or when the task is cancelled.
  package func reached() async {
    let (events, continuation) = AsyncStream<Void>.makeStream()
    whenReached { continuation.finish() }
    for await _ in events {}
  }

  /// The same, but returns after `patience` at the latest.
  package func reached(within patience: Duration) async {
    await withTaskGroup { tasks in
      tasks.addTask { await self.reached() }
      tasks.addTask { try? await Task.sleep(for: patience) }
      await tasks.next()
      tasks.cancelAll()
    }
  }
}

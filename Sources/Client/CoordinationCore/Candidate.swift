import Primitives

/// One candidate in a queue of keys, for an election or a lock, which work the same way.
///
/// Each candidate puts a key under a lease. The key with the lowest creation revision holds the place. Each other
/// candidate waits until the key just before its own is deleted, and then looks again, because that key may have
/// belonged to another waiting candidate. The layout is that of etcd's own concurrency package, so its users and ours
/// share one queue.
///
/// Each question to the store has a number, and answers to older questions are ignored. The candidate considers the
/// place its own only until `heldUntil`. That moment is set by the code that renews the lease, and it comes before the
/// store may give the place to another candidate.
package struct Candidate: Sendable {
  package enum Question: Hashable, Sendable {
    /// Put the key unless it exists, and return its creation revision.
    case enqueue
    /// At one revision: is the key still the one that was created at `revision`, and which key was created last before
    /// it?
    case look(revision: Int64)
    /// Report when `key` has been deleted, at revision `from` or later.
    case await(key: [UInt8], from: Int64)
  }

  package enum Answer: Hashable, Sendable {
    case enqueued(revision: Int64)
    /// There is no candidate before this one.
    case first
    case behind(key: [UInt8], storeRevision: Int64)
    /// The candidate's key does not exist, or no longer.
    case absent
    case predecessorGone
    /// The result is unknown, and the question has to be repeated.
    case failed
    /// The lease does not exist.
    case leaseGone
  }

  /// Why a candidacy has ended.
  package enum End: Hashable, Sendable {
    /// The store has reported that the lease has ended.
    case leaseGone
    /// The lease was not renewed in time: the place counts as lost from `heldUntil` on.
    case overdue
    /// The key was deleted.
    case keyGone
    /// The candidate has withdrawn.
    case left
  }

  package enum Action: Hashable, Sendable {
    case ask(Question, number: Int)
    /// The place is held from now on, with this fencing token.
    case hold(token: Int64)
    case end(End)
  }

  private enum State {
    case idle
    case queuing
    case looking(revision: Int64)
    case waiting(revision: Int64)
    case holding(revision: Int64)
    case over(End)
  }

  private var state = State.idle
  private var question: Question?
  private var number = 0
  /// The lease is certain to exist until this moment.
  package private(set) var heldUntil: MonotonicTime

  package init(heldUntil: MonotonicTime) { self.heldUntil = heldUntil }

  package var end: End? { if case .over(let end) = state { end } else { nil } }

  /// The fencing token if the place is held at this moment. This is also correct in a process that was paused, because
  /// it passes the time at which it continues.
  package func token(at now: MonotonicTime) -> Int64? {
    guard case .holding(let revision) = state, now < heldUntil else { return nil }
    return revision
  }

  // MARK: Events

  package mutating func start(at now: MonotonicTime, _ output: inout [Action]) {
    guard case .idle = state, isAlive(now, &output) else { return }
    state = .queuing
    ask(.enqueue, &output)
  }

  /// - Parameter number: the number of the question that is answered.
  package mutating func answered(
    _ answer: Answer, number: Int, at now: MonotonicTime, _ output: inout [Action]
  ) {
    guard number == self.number, let asked = question, isAlive(now, &output) else { return }
    question = nil
    switch (state, answer) {
    case (_, .leaseGone): finish(.leaseGone, &output)
    case (_, .failed): ask(asked, &output)
    case (.queuing, .enqueued(let revision)):
      state = .looking(revision: revision)
      ask(.look(revision: revision), &output)
    case (.looking(let revision), .first):
      state = .holding(revision: revision)
      output.append(.hold(token: revision))
    case (.looking(let revision), .behind(let key, let storeRevision)):
      state = .waiting(revision: revision)
      ask(.await(key: key, from: storeRevision + 1), &output)
    case (.waiting(let revision), .predecessorGone):
      state = .looking(revision: revision)
      ask(.look(revision: revision), &output)
    case (_, .absent): finish(.keyGone, &output)
    default: preconditionFailure("\(answer) does not answer \(asked)")
    }
  }

  /// The lease was renewed. This never moves `heldUntil` back. A waiting candidate may learn of several renewals at
  /// once, and late. A holder whose previous time has already passed has lost the place all the same.
  package mutating func renewed(until moment: MonotonicTime, at now: MonotonicTime, _ output: inout [Action]) {
    if case .holding = state { guard isAlive(now, &output) else { return } }
    heldUntil = max(heldUntil, moment)
    _ = isAlive(now, &output)
  }

  package mutating func leaseLost(isOverdue: Bool, _ output: inout [Action]) {
    finish(isOverdue ? .overdue : .leaseGone, &output)
  }

  /// The candidate's own key was deleted.
  package mutating func keyDeleted(_ output: inout [Action]) { finish(.keyGone, &output) }

  package mutating func leave(_ output: inout [Action]) { finish(.left, &output) }

  /// Time has passed.
  package mutating func tick(at now: MonotonicTime, _ output: inout [Action]) { _ = isAlive(now, &output) }

  // MARK: Helpers

  private mutating func isAlive(_ now: MonotonicTime, _ output: inout [Action]) -> Bool {
    if case .over = state { return false }
    guard now < heldUntil else {
      finish(.overdue, &output)
      return false
    }
    return true
  }

  private mutating func finish(_ end: End, _ output: inout [Action]) {
    if case .over = state { return }
    state = .over(end)
    question = nil
    output.append(.end(end))
  }

  private mutating func ask(_ question: Question, _ output: inout [Action]) {
    number += 1
    self.question = question
    output.append(.ask(question, number: number))
  }
}

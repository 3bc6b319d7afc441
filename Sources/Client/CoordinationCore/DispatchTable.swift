/// The tasks that a dispatcher holds: which slot holds which task, and which worker has it. A slot holds one task.
///
/// The queue counts an attempt when a task is taken, so an attempt during which the leader dies counts, too.
package struct DispatchTable: Sendable {
  /// The result of a task at its worker.
  package enum Outcome: Hashable, Sendable {
    case done
    /// The worker has reported a failure. Another attempt may succeed.
    case failed(String)
    /// The worker did not accept the task because it has too much to do. This does not count against the task.
    case refused
    /// The worker has died during the task, or was made to stop it.
    case lost(String)
  }

  /// The next step for the task in the queue.
  package enum Settlement: Hashable, Sendable {
    case complete
    case giveBack(countsAttempt: Bool)
    case park(reason: String)
  }

  package struct Holding: Hashable, Sendable {
    package var id: String
    package var attempt: Int
    /// Nil while no worker has it.
    package var worker: String?
  }

  package let maxAttempts: Int
  private var holdings: [Int: Holding] = [:]
  private var freeSlots: [Int]
  private var workers: [String: Int] = [:]

  package init(slots: Int, maxAttempts: Int) {
    precondition(slots > 0 && maxAttempts > 0, "a dispatcher without slots or attempts")
    self.maxAttempts = maxAttempts
    freeSlots = Array((0..<slots).reversed())
  }

  package var heldCount: Int { holdings.count }

  /// Reserves a slot for the next task; nil if all are in use.
  package mutating func reserve() -> Int? { freeSlots.popLast() }

  /// Frees a slot.
  package mutating func release(_ slot: Int) {
    if let worker = holdings.removeValue(forKey: slot)?.worker { leave(worker) }
    freeSlots.append(slot)
  }

  /// - Parameter attempt: the number of this attempt, from 1.
  /// - Returns: nil if the task should be given to a worker.
  package mutating func took(_ id: String, attempt: Int, in slot: Int) -> Settlement? {
    holdings[slot] = Holding(id: id, attempt: attempt, worker: nil)
    // The end of the last attempt was not recorded: its leader died during it, perhaps because of it.
    return attempt > maxAttempts ? .park(reason: "given up after \(maxAttempts) attempts") : nil
  }

  package mutating func assigned(_ slot: Int, to worker: String) {
    holdings[slot]!.worker = worker
    workers[worker, default: 0] += 1
  }

  /// The number of tasks that a worker has.
  package func load(of worker: String) -> Int { workers[worker] ?? 0 }

  /// The task has ended at its worker, which has certainly stopped working on it.
  package mutating func ended(_ slot: Int, _ outcome: Outcome) -> Settlement {
    let holding = holdings[slot]!
    if let worker = holding.worker {
      leave(worker)
      holdings[slot]!.worker = nil
    }
    switch outcome {
    case .done: return .complete
    case .refused: return .giveBack(countsAttempt: false)
    case .failed(let reason), .lost(let reason):
      guard holding.attempt >= maxAttempts else { return .giveBack(countsAttempt: true) }
      return .park(reason: "attempt \(holding.attempt) of \(maxAttempts): \(reason)")
    }
  }

  private mutating func leave(_ worker: String) {
    let left = workers[worker]! - 1
    workers[worker] = left > 0 ? left : nil
  }
}

/// The holder of a task: one slot of one dispatcher, under the fencing token with which the dispatcher leads. A slot
/// holds at most one task at a time, so its processing list in the queue has at most one element.
public struct TaskHolder: Hashable, Sendable, CustomStringConvertible {
  public var fencingToken: Int64
  public var slot: Int

  public init(fencingToken: Int64, slot: Int) {
    self.fencingToken = fencingToken
    self.slot = slot
  }

  /// `TOKEN-SLOT`, for the name of the processing list.
  public var description: String { "\(fencingToken)-\(slot)" }

  /// Nil if the text is not a valid holder's name.
  public init?(_ description: some StringProtocol) {
    let parts = description.split(separator: "-", omittingEmptySubsequences: false)
    guard parts.count == 2, let token = Int64(parts[0]), let slot = Int(parts[1]), token > 0, slot >= 0 else {
      return nil
    }
    self.init(fencingToken: token, slot: slot)
  }
}

/// A task that a dispatcher holds.
public struct HeldTask: Hashable, Sendable {
  /// The same for every attempt.
  public var id: String
  public var payload: [UInt8]
  /// This attempt's number, from 1.
  public var attempt: Int
  public var holder: TaskHolder

  public init(id: String, payload: [UInt8], attempt: Int, holder: TaskHolder) {
    self.id = id
    self.payload = payload
    self.attempt = attempt
    self.holder = holder
  }
}

/// A reliable queue of tasks, such as lists in Redis. A task is always either waiting, in exactly one holder's
/// processing list, or parked. It leaves the queue only by `complete`. Every method is one atomic step of the queue, so
/// a caller that dies in the middle neither loses nor duplicates a task.
///
/// Redis lists can do this without scripts, because a processing list has at most one element:
///
/// | method | Redis |
/// |---|---|
/// | `take` | `LINDEX processing:H 0`, if empty `BLMOVE waiting processing:H RIGHT LEFT timeout`, then `HINCRBY attempts ID 1` |
/// | `complete` | `MULTI`, `LREM processing:H 1 ITEM`, `HDEL attempts ID`, `EXEC`; true if 1 was removed |
/// | `giveBack` | `LMOVE processing:H waiting LEFT RIGHT`, then `HINCRBY attempts ID -1` unless the attempt counts |
/// | `park` | `MULTI`, `LMOVE processing:H parked LEFT LEFT`, `HDEL attempts ID`, `EXEC`; true if one was moved |
/// | `holders` | `SCAN` for `processing:*` |
/// | `giveBackAll` | `LMOVE processing:H waiting LEFT RIGHT` |
///
/// The lists themselves show who holds a task. A separate set of holders could be wrong: a leader that was suspended in
/// `BLMOVE` could take a task after its name was removed from the set, and nobody would look for that task.
///
/// A queue knows nothing of leaders. `TaskDispatcher` and the fencing token ensure that only one assigns tasks. The
/// methods throw if the queue does not answer. They are then repeated, which must be harmless.
public protocol TaskQueue: Sendable {
  /// Moves the task that has waited longest to the holder's processing list, and counts an attempt.
  ///
  /// If the holder already has a task (an answer was lost), that one is returned again.
  /// - Parameter timeout: how long to wait for a task.
  /// - Returns: nil if there was none in time.
  func take(for holder: TaskHolder, timeout: Duration) async throws -> HeldTask?

  /// Removes a finished task from the queue.
  /// - Returns: false if the holder no longer has it. It was returned to the queue, and another holder may have it.
  func complete(_ task: HeldTask) async throws -> Bool

  /// Returns the task to the front of the queue.
  /// - Parameter countsAttempt: false if the attempt does not count.
  /// - Returns: false if the holder no longer has the task.
  func giveBack(_ task: HeldTask, countsAttempt: Bool) async throws -> Bool

  /// Sets the task aside. It is not taken again until an operator returns it to the queue, and its attempts are then
  /// counted from 1.
  /// - Returns: false if the holder no longer has the task.
  func park(_ task: HeldTask, reason: String) async throws -> Bool

  /// All holders that may have tasks, including those of former leaders.
  func holders() async throws -> [TaskHolder]

  /// Returns the holder's task to the front of the queue. The attempt counts.
  /// - Returns: the number of tasks returned: 0 or 1.
  func giveBackAll(of holder: TaskHolder) async throws -> Int
}

/// A task as it is sent to a worker.
public struct DispatchedTask: Hashable, Sendable {
  public var id: String
  public var payload: [UInt8]
  /// This attempt's number, from 1.
  public var attempt: Int
  /// The leader's fencing token. Workers reject requests with a token below the highest that they have seen. Data that
  /// a task changes elsewhere should be guarded by it, too.
  public var fencingToken: Int64

  public init(id: String, payload: [UInt8], attempt: Int, fencingToken: Int64) {
    self.id = id
    self.payload = payload
    self.attempt = attempt
    self.fencingToken = fencingToken
  }
}

/// A worker's answer to a task.
public enum TaskOutcome: Hashable, Sendable {
  case done
  /// The task has failed. Another attempt may succeed.
  case failed(String)
  /// The worker did not start the task because it has too much to do. This does not count as an attempt.
  case refused
}

/// The dispatcher's connection to workers: HTTP, gRPC, or whatever the engine uses.
public protocol TaskTransport: Sendable {
  /// Gives the task to the worker and waits for the result.
  /// - Throws: if the result is unknown. The worker may still be working on the task. The dispatcher therefore
  ///   withdraws it, or waits for the worker's registration to end, before it assigns the task again. Cancellation need
  ///   not reach the worker.
  func perform(_ task: DispatchedTask, at worker: ServiceInstance) async throws -> TaskOutcome

  /// Returns when the worker has certainly stopped working on this attempt of the task and will not start it again.
  /// - Throws: if that is unknown. The dispatcher then repeats the request.
  func withdraw(_ task: DispatchedTask, from worker: ServiceInstance) async throws

  /// Announces a new leader. Returns when the worker has stopped all tasks that came with a lower token. From then on
  /// it accepts no such tasks.
  /// - Throws: if that is unknown. The dispatcher then repeats the request.
  func fence(below fencingToken: Int64, at worker: ServiceInstance) async throws
}

import LeaseholdClient
import Logging
import RedisTasks

/// Asks for the confirmation of each task in the hash `engine:awaiting`, and moves the approved ones to the queue. A task
/// stays there until its outcome, so the next leader asks again.
actor Approvals {
  private static let lookInterval = Duration.milliseconds(200)
  private static let usualTimeoutSeconds = 1_800
  private static let awaiting = "\(BuildEngine.name):awaiting"
  private static let releaseScript = """
    local task = redis.call('HGET', KEYS[1], ARGV[1])
    if not task then return 0 end
    redis.call('HDEL', KEYS[1], ARGV[1])
    redis.call('LPUSH', KEYS[2], task)
    return 1
    """

  private let pipelines: PipelineClient
  private let redis: RedisConnection
  private let timeline: Timeline
  private let logger: Logger
  private var asked: Set<String> = []

  init(_ common: CommonOptions, timeline: Timeline) {
    pipelines = common.pipelines
    redis = RedisConnection(common.redis)
    logger = common.logger
    self.timeline = timeline
  }

  /// Runs until it is cancelled.
  func run() async throws {
    try await withThrowingDiscardingTaskGroup { group in
      while true {
        do {
          let ids = try await redis.send("HKEYS", Self.awaiting).elements.compactMap(\.text)
          for id in ids where asked.insert(id).inserted { group.addTask { await self.follow(id) } }
        } catch let error as RedisError {
          logger.warning("Redis", metadata: ["error": "\(error)"])
        }
        try await Task.sleep(for: Self.lookInterval)
      }
    }
  }

  private func follow(_ id: String) async {
    do {
      try await ask(id)
      asked.remove(id)
    } catch {
      guard !Task.isCancelled else { return }
      logger.warning("a task cannot be confirmed", metadata: ["id": "\(id)", "error": "\(error)"])
      let isOutage = error is RedisError || (error as? LeaseholdError)?.kind == .unavailable
      if isOutage { asked.remove(id) }
    }
  }

  private func ask(_ id: String) async throws {
    guard let text = try await redis.send("HGET", Self.awaiting, id).text else { return }
    let task = try BuildTask(Array(text.utf8))
    let timeout = Duration.seconds(task.confirmSeconds ?? Self.usualTimeoutSeconds)
    let outcome = try await pipelines.confirm(id, pipeline: task.pipeline, timeout: timeout, resuming: true).outcome
    if outcome == .approved {
      try await redis.send("EVAL", Self.releaseScript, "2", Self.awaiting, "\(BuildEngine.name):waiting", id)
      timeline.tell("\(id) is approved: its task waits now")
    } else {
      try await redis.send("HDEL", Self.awaiting, id)
      timeline.tell(outcome == .timedOut ? "\(id) was not confirmed in time: dropped" : "\(id) is rejected")
    }
  }
}

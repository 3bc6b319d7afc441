import FoundationEssentials
import Logging
import NIOCore
import RedisTasks

/// What the sidecar tells the engine: pipelines that were cancelled, confirmations that were resolved or ran out. Each comes
/// until it is acknowledged, so what is done with it may be done twice.
struct EngineEvents: Sendable {
  let socketPath: String
  let redis: RedisConnection
  let cancellations: Cancellations
  let timeline: Timeline
  let logger: Logger
  /// Tells the masters.
  let cancel: @Sendable (String) async throws -> Void

  /// An acknowledged eviction counts as a deleted blob, so the engine must get none.
  private static let kinds = "pipeline-cancel,confirm-timeout,confirm-resolved"
  private static let pause = Duration.milliseconds(500)

  private struct Event: Decodable {
    struct Item: Decodable { var seq: UInt64 }

    var t: String
    var seq: UInt64?
    var id: String?
    var decision: String?
    var by: String?
    var items: [Item]?
  }

  /// Until it is cancelled.
  func follow() async throws {
    while true {
      do {
        try await connection()
      } catch {
        try Task.checkCancellation()
        logger.warning("the event stream ended", metadata: ["reason": "\(error)"])
      }
      try await Task.sleep(for: Self.pause)
    }
  }

  private func connection() async throws {
    let channel = try await Lines.connect(socketPath: socketPath)
    try await channel.executeThenClose { lines, answers in
      try await answers.write(ByteBuffer(string: "sub build-engine kinds=\(Self.kinds) inflight=64\n"))
      for try await line in lines where line.readableBytes > 0 {
        let event: Event = try Lines.decode(line)
        guard event.t != "err" else { throw Problem(String(buffer: line)) }
        try await carryOut(event)
        let numbers = event.items?.map(\.seq) ?? (event.t == "hb" ? nil : event.seq.map { [$0] }) ?? []
        guard event.t != "hello", event.t != "ok", !numbers.isEmpty else { continue }
        let text = numbers.map(String.init).joined(separator: " ")
        try await answers.write(ByteBuffer(string: "ack \(text)\n"))
      }
    }
    throw Problem("it was closed")
  }

  private func carryOut(_ event: Event) async throws {
    guard let id = event.id else { return }
    switch event.t {
    case "pipeline-cancel":
      try await cancellations.add(id)
      try await cancel(id)
      timeline.tell("pipeline \(id) is cancelled\(event.by.map { " by \($0)" } ?? "")")
    case "confirm-resolved" where event.decision == "approved":
      let isReleased = try await release(id)
      timeline.tell("\(id) is approved\(isReleased ? ": its task waits now" : "")")
    case "confirm-resolved", "confirm-timeout":
      try await redis.send("HDEL", awaiting, id)
      timeline.tell(event.t == "confirm-timeout" ? "\(id) was not confirmed in time: dropped" : "\(id) is rejected")
    default: break
    }
  }

  /// Tasks that wait for a confirmation, by its ID.
  private var awaiting: String { "\(BuildEngine.name):awaiting" }

  private static let releaseScript = """
    local task = redis.call('HGET', KEYS[1], ARGV[1])
    if not task then return 0 end
    redis.call('HDEL', KEYS[1], ARGV[1])
    redis.call('LPUSH', KEYS[2], task)
    return 1
    """

  private func release(_ id: String) async throws -> Bool {
    try await redis.send("EVAL", Self.releaseScript, "2", awaiting, "\(BuildEngine.name):waiting", id).integer == 1
  }
}

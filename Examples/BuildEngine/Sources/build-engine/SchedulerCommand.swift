import ArgumentParser
import Coordination
import EtcdClient
import Logging
import RedisTasks
import ServiceLifecycle

struct SchedulerCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "scheduler", abstract: "Stand for election; hand out tasks while leading.")

  @OptionGroup var common: CommonOptions
  @Option(help: "Seconds after which another takes over from a leader that died.") var ttl = 60

  func run() async throws {
    let timeline = try Timeline(common.name, path: common.timeline)
    let logger = common.logger
    let client = try common.client(logger)
    let election = Election(
      BuildEngine.election, client: client, options: TenureOptions(ttl: .seconds(ttl)), logger: logger)
    let masters = ServiceDirectory(service: BuildEngine.service, client: client, logger: logger)
    let leadership = Leadership(common, masters: masters, timeline: timeline, logger: logger)
    let elected = ElectedService(election, value: common.name, logger: logger) { try await leadership.lead($0) }
    let group = ServiceGroup(
      services: [masters, Following(election: election, name: common.name, timeline: timeline), elected],
      gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
    try await group.run()
    await client.close()
  }
}

/// Every scheduler knows who leads.
private struct Following: Service {
  let election: Election
  let name: String
  let timeline: Timeline

  func run() async throws {
    await cancelWhenGracefulShutdown {
      for await leader in election.observe() {
        if let leader, leader.valueText != name { timeline.tell("follows \(leader.valueText)") }
      }
    }
  }
}

/// What a scheduler does while it leads.
private final class Leadership: Sendable {
  private static let claimInterval = Duration.milliseconds(100)

  private let dispatcher: TaskDispatcher
  private let effects: FencedEffects
  private let timeline: Timeline
  private let logger: Logger
  private let common: CommonOptions

  init(_ common: CommonOptions, masters: ServiceDirectory, timeline: Timeline, logger: Logger) {
    self.timeline = timeline
    self.logger = logger
    self.common = common
    effects = FencedEffects(BuildEngine.name, address: common.redis)
    dispatcher = TaskDispatcher(
      queue: RedisTaskQueue(BuildEngine.name, address: common.redis) { BuildTask.id(in: $0) },
      balancer: Balancer(masters, strategy: .leastOutstanding), transport: MasterTransport(), logger: logger)
  }

  /// Until the tenure is lost, which cancels it.
  func lead(_ tenure: Tenure) async throws {
    timeline.tell("leads, token \(tenure.fencingToken)")
    defer { timeline.tell("leads no more, token \(tenure.fencingToken)") }
    do {
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { try await self.dispatcher.run(fencingToken: tenure.fencingToken) }
        group.addTask { try await Approvals(self.common, timeline: self.timeline).run() }
        group.addTask { try await self.claim(tenure) }
        defer { group.cancelAll() }
        try await group.next()
      }
    } catch CoordinationError.superseded(let later) {
      logger.warning("superseded", metadata: ["token": "\(later)"])
    }
  }

  /// Shows the token to the resource again and again. A later one that was there while this tenure is held, still, would
  /// mean two leaders.
  private func claim(_ tenure: Tenure) async throws {
    while true {
      try await Task.sleep(for: Self.claimInterval)
      do {
        guard case .fenced(let later) = try await effects.claim(fencingToken: tenure.fencingToken) else { continue }
        if tenure.isHeld { timeline.tell("VIOLATION: \(tenure.fencingToken) and \(later) lead both") }
      } catch let error as RedisError {
        logger.warning("Redis", metadata: ["error": "\(error)"])
      }
    }
  }
}

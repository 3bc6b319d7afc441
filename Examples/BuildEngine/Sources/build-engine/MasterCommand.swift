import ArgumentParser
import Coordination
import EtcdClient
import Logging
import NIOCore
import RedisTasks
import ServiceLifecycle

struct MasterCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "master", abstract: "Do what the leading scheduler says.")

  @OptionGroup var common: CommonOptions
  @Option(help: "Tasks at the same time.") var slots = 2
  @Option(help: "Seconds after which a silent master is taken for dead.") var ttl = 5

  func run() async throws {
    let timeline = try Timeline(common.name, path: common.timeline)
    let client = try common.client(common.logger)
    let runner = TaskRunner(
      name: common.name, effects: FencedEffects(BuildEngine.name, address: common.redis),
      pipelines: common.pipelines, timeline: timeline)
    let master = Master(common.name, slots: slots, runner: runner, timeline: timeline)
    let listener = try await Lines.listen(host: "127.0.0.1")
    let address = "127.0.0.1:\(listener.channel.localAddress!.port!)"
    var options = ServiceRegistration.Options()
    options.ttl = .seconds(ttl)
    let registration = ServiceRegistration(
      ServiceInstance(id: common.name, address: address, metadata: ["slots": "\(slots)"]), of: BuildEngine.service,
      client: client, options: options, logger: common.logger)
    // The last ends first: work that is under way is stopped before the registration ends, and its answers still get out.
    let group = ServiceGroup(
      services: [
        MasterServer(listener: listener, master: master), registration,
        Standing(registration: registration, master: master, timeline: timeline),
      ],
      gracefulShutdownSignals: [.sigterm, .sigint], logger: common.logger)
    try await group.run()
    await client.close()
  }
}

/// Tells the master whether it is registered.
private struct Standing: Service {
  let registration: ServiceRegistration
  let master: Master
  let timeline: Timeline

  func run() async throws {
    await cancelWhenGracefulShutdown {
      while (try? await registration.untilRegistered()) != nil {
        await master.registered()
        timeline.tell("is registered")
        try? await registration.untilLost()
        await master.unregistered()
        timeline.tell("is not registered any more")
        if Task.isCancelled { return }
      }
    }
  }
}

private struct MasterServer: Service {
  let listener: NIOAsyncChannel<Lines.Channel, Never>
  let master: Master

  func run() async throws {
    try await cancelWhenGracefulShutdown {
      try await listener.executeThenClose { connections in
        try await withThrowingDiscardingTaskGroup { group in
          for try await connection in connections {
            group.addTask { await serve(connection) }
          }
        }
      }
    }
  }

  /// One request, one answer. A caller that goes does not stop the work: it, or its successor, says when.
  private func serve(_ connection: Lines.Channel) async {
    try? await connection.executeThenClose { requests, answers in
      for try await line in requests {
        let answer: MasterAnswer
        do {
          let request: MasterRequest = try Lines.decode(line)
          answer = await master.answer(request)
        } catch {
          answer = .failed("\(error)")
        }
        try await answers.write(try Lines.encode(answer))
      }
    }
  }
}

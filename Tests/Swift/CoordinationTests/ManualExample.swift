import Coordination
import EtcdClient

// The block of docs/swift-server.md, so that it is compiled. `test_swift_page` compares it.
func schedule(_ client: EtcdClient, queue: any TaskQueue, transport: any TaskTransport) async throws {
  let masters = ServiceDirectory(service: "master", client: client)
  let dispatcher = TaskDispatcher(queue: queue, balancer: Balancer(masters), transport: transport)
  try await withThrowingTaskGroup { group in
    group.addTask { try await masters.run() }
    try await Election("scheduler", client: client).whileLeading("10.0.0.5") { tenure in
      try await dispatcher.run(fencingToken: tenure.fencingToken)  // cancelled before anybody else can lead
    }
    group.cancelAll()
  }
}

import Coordination
import EtcdClient
import Foundation
import Testing

// The example in docs/reference/coordination.md, copied exactly, so that it is compiled.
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

@Suite("Coordination: the manual") struct CoordinationManualTests {
  @Test("The manual's example is the one that is compiled here")
  func example() throws {
    let here = URL(filePath: #filePath)
    let root = here.deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
      .deletingLastPathComponent()
    let page = try String(contentsOf: root.appending(path: "docs/reference/coordination.md"), encoding: .utf8)
    let example = try #require(page.components(separatedBy: "```swift\n").dropFirst().first)
    let code = try #require(example.components(separatedBy: "```").first)
    let compiled = try String(contentsOf: here, encoding: .utf8)
    // The example's imports are among those at the top of this file.
    for part in code.components(separatedBy: "\n\n") { #expect(compiled.contains(part), "\(part)") }
  }
}

import LeaseholdClient
import Synchronization
import TestSupport
import Testing

func failure(of call: () async throws -> Void) async -> LeaseholdError.Kind? {
  do { try await call() } catch { return (error as? LeaseholdError)?.kind }
  return nil
}

@Suite("Pipeline client") struct PipelineTests {
  let node: TestNode
  let client: PipelineClient

  init() async throws {
    node = try await TestNode().start()
    client = PipelineClient(at: node.address, retryingFor: patience, logger: TestLog().logger)
  }

  @Test("A cancel after a restart of the node ends the operation, and keeps the next one from starting")
  func cancel() async throws {
    let starts = Mutex(0)
    let operation: @Sendable () async throws -> Void = {
      starts.withLock { $0 += 1 }
      try await Task.sleep(for: patience)
    }
    let job = Task { try await client.run("main/7 ?", operation: operation) }
    try await until { starts.withLock { $0 == 1 } }
    node.kill()
    async let sent: Void = client.cancel("main/7 ?", by: "ada", note: "a newer push")
    try await node.start()
    try await sent
    let cancel = await #expect(throws: PipelineCancelled.self) { try await job.value }
    #expect(cancel?.description == "pipeline main/7 ? is cancelled by ada: a newer push")
    await #expect(throws: PipelineCancelled.self) { try await client.run("main/7 ?", operation: operation) }
    let count = starts.withLock { $0 }
    #expect(count == 1)
  }

  @Test("The value and the error of an operation reach its caller")
  func results() async throws {
    struct Broken: Error {}
    #expect(try await client.run("p") { 7 } == 7)
    #expect(try await client.run("p") { Int?.none } == nil)
    await #expect(throws: Broken.self) { try await client.run("p") { throw Broken() } }
  }

  @Test("Confirmations end as approved, rejected or timed out, also across a restart of the node")
  func outcomes() async throws {
    async let yes = client.confirm("yes", question: "Deploy?", timeout: patience)
    async let no = client.confirm("no", timeout: patience)
    async let ofPipeline = client.confirm("with", question: "Go?", pipeline: "p", timeout: patience)
    async let late = client.confirm("late", question: "Anybody?", timeout: .seconds(2))
    try await until { try await node.list("/v1/confirmations", "confirmations").count == 4 }
    node.kill()
    try await node.start()
    try await client.approve("yes", by: "ada", note: "fine")
    try await client.reject("no")
    try await client.cancel("p")
    let ended = try await [yes, no, ofPipeline, late]
    #expect(ended.map(\.outcome) == [.approved, .rejected, .rejected, .timedOut])
    #expect([ended[0].by, ended[0].note] == ["ada", "fine"])
    #expect(await failure { try await client.approve("late") } == .conflict)
    #expect(try await client.confirm("after", question: "Go?", pipeline: "p", timeout: patience).outcome == .rejected)
  }

  @Test("An earlier approval counts only for a caller that resumes the same question")
  func earlierApproval() async throws {
    try await node.call("PUT", "/v1/confirmations/d", #"{"timeout":"1h","note":"v1?"}"#)
    #expect(await failure { _ = try await client.confirm("d", question: "v2?", timeout: patience) } == .conflict)
    try await client.approve("d")
    #expect(await failure { _ = try await client.confirm("d", question: "v1?", timeout: patience) } == .conflict)
    #expect(await failure { _ = try await client.confirm("d", timeout: patience, resuming: true) } == .conflict)
    #expect(try await client.confirm("d", question: "v1?", timeout: patience, resuming: true).outcome == .approved)
  }

  @Test("Each failure of a call has its kind")
  func failures() async throws {
    #expect(await failure { try await client.approve("unknown") } == .notFound)
    for id in ["", "..", "a\nb"] { #expect(await failure { try await client.cancel(id) } == .invalidArgument) }
    #expect(await failure { _ = try await client.confirm("d", timeout: .zero) } == .invalidArgument)
    let waiting = Task { _ = try await client.confirm("d", timeout: patience) }
    try await until { try await node.list("/v1/confirmations", "confirmations").count == 1 }
    waiting.cancel()
    #expect(await failure { try await waiting.value } == .taskCancelled)
    node.kill()
    let hasty = PipelineClient(at: node.address, retryingFor: .zero)
    #expect(await failure { try await hasty.run("p") {} } == .unavailable)
  }
}

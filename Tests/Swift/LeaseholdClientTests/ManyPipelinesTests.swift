import Foundation
import LeaseholdClient
import ShortForm
import Synchronization
import TestSupport
import Testing

@Suite("Pipeline client: many calls") struct ManyPipelinesTests {
  /// Names the file that the test's second process writes when it has come to the end.
  private static let markVariable = "TEST_MANY_PIPELINES_MARK"

  /// The limit holds for a whole process, so this test starts itself again in a new one.
  @Test("2,000 pipelines run under a limit of 1,024 open files, and each gets only its own cancel", .long)
  func underLimitOfFiles() async throws {
    var environment = ProcessInfo.processInfo.environment
    if let mark = environment[Self.markVariable] {
      try await runPipelines(count: 2_000)
      return try Data().write(to: URL(filePath: mark))
    }
    let folder = TemporaryDirectory()
    environment[Self.markVariable] = folder.file("mark")
    let process = Process()
    process.executableURL = URL(filePath: "/bin/sh")
    process.environment = environment
    process.arguments = [
      "-c", #"ulimit -n 1024 && exec "$0" --testing-library swift-testing --filter underLimitOfFiles >"$1" 2>&1"#,
      CommandLine.arguments[0], folder.file("log"),
    ]
    try whileNoChildStarts(process.run)
    defer { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
    try await until { !process.isRunning }
    let log = try String(contentsOfFile: folder.file("log"), encoding: .utf8)
    #expect(process.terminationStatus == 0, "\(log)")
    #expect(FileManager.default.fileExists(atPath: folder.file("mark")), "\(log)")
  }

  private func runPipelines(count: Int) async throws {
    let node = try await TestNode().start()
    defer { node.kill() }
    let client = PipelineClient(at: node.address, retryingFor: patience, logger: TestLog().logger)
    let filesBefore = try openFileCount()
    let starts = Atomic(0)
    let build: @Sendable () async throws -> Void = {
      starts.add(1, ordering: .relaxed)
      try await Task.sleep(for: patience)
    }
    let jobs = (0..<count).map { number in Task { try await client.run("p\(number)", operation: build) } }
    try await until { starts.load(ordering: .relaxed) == count }
    #expect(try openFileCount() - filesBefore < 100)
    let cancelled = Set(stride(from: 0, to: count, by: 100))
    for number in cancelled {
      try await client.cancel("p\(number)", by: "ada")
      await #expect(throws: PipelineCancelled(pipeline: "p\(number)", by: "ada")) { try await jobs[number].value }
    }
    for (number, job) in jobs.enumerated() where !cancelled.contains(number) {
      job.cancel()
      await #expect(throws: CancellationError.self) { try await job.value }
    }
  }

  private func openFileCount() throws -> Int {
    try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count
  }

  @Test("Confirmations that share a listener outlast a restart of the node, and the listener goes with the last one")
  func sharedListener() async throws {
    let node = try await TestNode().start()
    let client = PipelineClient(at: node.address, retryingFor: patience, logger: TestLog().logger)
    let ids = (0..<40).map { "deploy-\($0)" }
    let questions = ids.map { id in Task { try await client.confirm(id, timeout: patience, resuming: true) } }
    try await until { try await node.list("/v1/confirmations", "confirmations").count == ids.count }
    try await until { try await node.list("/v1/subscribers", "subscribers").count == 1 }
    node.kill()
    try await node.start()
    #expect(try await client.confirm("late", timeout: .seconds(1)) == Confirmation(outcome: .timedOut))
    for (id, question) in zip(ids, questions) {
      try await client.approve(id)
      #expect(try await question.value.outcome == .approved)
    }
    try await until { try await node.list("/v1/subscribers", "subscribers").isEmpty }
  }
}

import CacheSidecar
import Primitives
import SidecarCore
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(10))) struct EndedInboxTests {
  private struct Refused: Error {}

  /// Decisions that the test permits one by one.
  private final class Decisions: Sendable {
    let batches = Mutex<[[EndedEntry]]>([])
    let (permits, permit) = AsyncStream<Void>.makeStream()

    var count: Int { batches.withLock { $0.count } }

    func decide(_ entries: [EndedEntry]) async {
      batches.withLock { $0.append(entries) }
      for await _ in permits { return }
    }
  }

  private func entries(_ numbers: Range<Int>) -> [EndedEntry] {
    numbers.map { EndedEntry(EntryName(cache: "c", key: Bytes("k\($0)")), at: 0) }
  }

  @Test("Entries that end during a decision are decided together")
  func batches() async throws {
    let (inbox, decisions) = (EndedInbox(), Decisions())
    let serving = Task { try await inbox.serve(decisions.decide) }
    try await inbox.add(entries(0..<1))
    try await eventually("the first decision") { decisions.count == 1 }
    for number in 1..<100 { try await inbox.add(entries(number..<number + 1)) }
    decisions.permit.yield()
    try await eventually("the second decision") { decisions.count == 2 }
    #expect(decisions.batches.withLock { $0 } == [entries(0..<1), entries(1..<100)])
    serving.cancel()
    await #expect(throws: CancellationError.self) { try await serving.value }
  }

  @Test("The watch waits while the inbox is full")
  func room() async throws {
    let (inbox, decisions) = (EndedInbox(), Decisions())
    let hasReturned = Mutex(false)
    let adding = Task {
      try await inbox.add(entries(0..<EndedInbox.maxWaiting + 1))
      hasReturned.withLock { $0 = true }
    }
    for _ in 0..<100 { await Task.yield() }
    #expect(!hasReturned.withLock { $0 })
    let serving = Task { try await inbox.serve(decisions.decide) }
    try await adding.value
    try await eventually("the decision") { decisions.count == 1 }
    #expect(decisions.batches.withLock { $0[0].count } == EndedInbox.maxWaiting + 1)
    serving.cancel()
  }

  @Test("A failed decision ends the service")
  func failure() async throws {
    let inbox = EndedInbox()
    try await inbox.add(entries(0..<1))
    await #expect(throws: Refused.self) { try await inbox.serve { _ in throw Refused() } }
  }
}

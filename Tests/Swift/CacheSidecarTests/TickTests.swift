import HostSupport
import Testing

@Suite struct TickTests {
  @Test("Every task that waits is woken, tick after tick")
  func wakesAll() async throws {
    let woken = try await withThrowingTaskGroup(of: Int.self) { group in
      for _ in 0..<100 {
        group.addTask {
          try await SidecarClock.system.sleepUntilTick()
          try await SidecarClock.system.pauseUntilTick()
          return 1
        }
      }
      var count = 0
      for try await one in group { count += one }
      return count
    }
    #expect(woken == 100)
  }

  @Test("A task that is cancelled before or while it waits for a tick ends with an error")
  func cancellation() async {
    for round in 0..<200 {
      let task = Task { while true { try await SidecarClock.system.pauseUntilTick() } }
      if round % 2 == 0 { await Task.yield() }
      task.cancel()
      await #expect(throws: CancellationError.self) { try await task.value }
    }
  }
}

import Dispatch
import Glibc
import HostSupport
import Testing

@Suite struct BlockingThreadsTests {
  @Test("More calls can block at once than there are processors, and the pool goes on")
  func poolStaysFree() async {
    let count = 2 * sysconf(Int32(_SC_NPROCESSORS_ONLN)) + 1
    let gate = DispatchSemaphore(value: 0)
    let arrivals = AsyncStream.makeStream(of: Void.self)
    await withTaskGroup(of: Bool.self) { group in
      for _ in 0..<count {
        group.addTask {
          await BlockingThreads.run {
            arrivals.continuation.yield()
            return gate.wait(timeout: .now() + .seconds(60)) == .success
          }
        }
      }
      for await _ in arrivals.stream.prefix(count) {}
      for _ in 0..<count { gate.signal() }
      for await wasReleased in group { #expect(wasReleased) }
    }
  }
}

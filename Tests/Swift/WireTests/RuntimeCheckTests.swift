import Glibc
import NIOCore
import NIOPosix
import Testing

/// Planted mistakes, which the build of `Tests/run` must catch.
@Suite("Swift's checks", .enabled(if: getenv("TEST_UNOPTIMIZED") != nil, "it needs the checked build: Tests/run"))
struct RuntimeCheckTests {
  final class Counter {
    var value = 0

    func add(_ amount: () -> Int) { Self.add(amount, to: &value) }

    private static func add(_ amount: () -> Int, to sum: inout Int) { sum += amount() }
  }

  @Test("An overlapping access ends the process")
  func overlappingAccess() async {
    let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
      let counter = RuntimeCheckTests.Counter()
      counter.add { counter.value }
    }
    let message = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(message.contains("Simultaneous accesses"))
  }

  @Test("A call from the wrong event loop ends the process")
  func wrongEventLoop() async {
    let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
      _ = MultiThreadedEventLoopGroup.singleton.next().assumeIsolatedUnsafeUnchecked()
    }
    let message = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(message.contains("Precondition failed"))
  }
}

import HostSupport
import NIOCore
import NIOPosix
import Synchronization

/// Keeps compilations from waiting for a store that is down. A call that takes long goes on only while the store answers a
/// probe. After a failure all calls fail at once, until a probe in the background is answered.
final class StoreWatch: Sendable {
  private static let probeInterval = Duration.seconds(1)
  /// With the interval, far below the ten seconds for which ccache waits.
  private static let probePatience = Duration.seconds(2)
  private static let longestPause = Duration.seconds(10)

  private let place: String
  private let probe: @Sendable () async -> Bool
  private let outage = Mutex<BlobStoreFailure?>(nil)

  /// - Parameter probe: returns whether the store works.
  init(place: String, probe: @escaping @Sendable () async -> Bool) { (self.place, self.probe) = (place, probe) }

  /// Blocks this thread until the call has ended. A connection of ccache has a thread of its own.
  /// - Parameter isOutage: whether an error concerns the whole store.
  func perform<Value: Sendable>(
    _ call: @escaping @Sendable () async throws -> Value, isOutage: (any Error) -> Bool
  ) throws(BlobStoreFailure) -> Value {
    if let failure = outage.withLock({ $0 }) { throw failure }
    let promise = MultiThreadedEventLoopGroup.singleton.any().makePromise(of: Value.self)
    let work = promise.completeWithTask(call)
    let guardian = Task {
      repeat { try await Task.sleep(for: Self.probeInterval) } while await answers()
      promise.fail(Silence())
    }
    defer {
      guardian.cancel()
      work.cancel()
    }
    do { return try promise.futureResult.wait() } catch {
      let failure = BlobStoreFailure("\(place): \(error)")
      if error is Silence || isOutage(error) { begin(failure) }
      throw failure
    }
  }

  private struct Silence: Error, CustomStringConvertible {
    let description = "the server does not answer"
  }

  private func answers() async -> Bool { await within(Self.probePatience, probe) == true }

  private func begin(_ failure: BlobStoreFailure) {
    let isNew = outage.withLock { outage in
      defer { outage = failure }
      return outage == nil
    }
    guard isNew else { return }
    Task {
      var pause = Self.probeInterval
      repeat {
        // Nothing cancels this task.
        try? await Task.sleep(for: pause)
        pause = min(pause * 2, Self.longestPause)
      } while await !answers()
      outage.withLock { $0 = nil }
    }
  }
}

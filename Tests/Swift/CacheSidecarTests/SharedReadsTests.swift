import CacheSidecar
import Primitives
import SidecarCore
import Synchronization
import Testing

@Suite struct SharedReadsTests {
  /// A store whose reads last until the test ends them. It counts the reads.
  private final class SlowStore: Sendable {
    private let readings = AsyncStream.makeStream(of: CheckedContinuation<Void, Never>.self)
    private let count = Mutex<Int64>(0)

    func read(_ question: SharedReads.Question) async -> SharedReads.Answer {
      let number = count.withLock { count in
        count += 1
        return count
      }
      await withCheckedContinuation { _ = readings.continuation.yield($0) }
      return .success(question.evictions.map { _ in number })
    }

    /// Returns the next read that has begun. It ends when the result is resumed.
    func begun() async -> CheckedContinuation<Void, Never> {
      for await reading in readings.stream { return reading }
      fatalError("the stream has no end")
    }

    var readingCount: Int64 { count.withLock { $0 } }
  }

  private func question(_ sequences: ClosedRange<UInt64>, cache: String = "c") -> SharedReads.Question {
    SharedReads.Question(evictions: sequences.map { ($0, EntryName(cache: cache, key: Bytes("k\($0)"))) })
  }

  @Test("Requests that arrive during a read share the next one")
  func sharing() async throws {
    let store = SlowStore()
    let due = SharedReads { await store.read($0) }
    let question = question(1...3)
    async let first = due.answer(question)
    let reading = await store.begun()
    let others = (0..<80).map { _ in Task { await due.answer(question) } }
    // All have asked before the first read ends.
    while due.waitingCount(for: question) < others.count { await Task.yield() }
    reading.resume()
    #expect(try await first.get() == [1, 1, 1])
    await store.begun().resume()
    for other in others { #expect(try await other.value.get() == [2, 2, 2]) }
    #expect(store.readingCount == 2)
  }

  @Test("A different request does not wait")
  func otherRequest() async throws {
    let store = SlowStore()
    let due = SharedReads { await store.read($0) }
    async let first = due.answer(question(1...3))
    let firstReading = await store.begun()
    // The same numbers may belong to other entries after the journal has been created again.
    for other in [question(1...2), question(1...3, cache: "d")] {
      async let answer = due.answer(other)
      await store.begun().resume()
      #expect(try await answer.get().count == other.evictions.count)
    }
    firstReading.resume()
    #expect(try await first.get() == [1, 1, 1])
  }

  @Test("A failure reaches all waiting callers, and the next request reads again")
  func failure() async throws {
    let isBroken = Mutex(true)
    let due = SharedReads { _ in
      isBroken.withLock { $0 } ? .failure(.unavailable("no store")) : .success([7])
    }
    await #expect(throws: SidecarStoreError.self) { try await due.answer(question(1...1)).get() }
    isBroken.withLock { $0 = false }
    #expect(try await due.answer(question(1...1)).get() == [7])
  }
}

import ClusterNode
import NIOEmbedded
import StateMachine
import Synchronization
import Testing

/// Readers that wait for the raft thread.
@Suite("Read barriers")
struct ReadBarriersTests {
  /// Results of the readers, in order.
  private final class Told: Sendable {
    let lines = Mutex<[String]>([])

    func reader(_ name: String) -> @Sendable (ReadOutcome) -> Void {
      { outcome in
        let word = if case .success = outcome { "read" } else { "refused" }
        self.lines.withLock { $0.append("\(name) \(word)") }
      }
    }

    var all: [String] { lines.withLock { $0 } }
  }

  private let barriers = ReadBarriers()
  private let told = Told()
  private let one = EmbeddedEventLoop()
  private let other = EmbeddedEventLoop()

  @Test("The first reader wakes the raft thread, and later ones join it")
  func gathering() {
    #expect(barriers.add(told.reader("a"), on: one))
    #expect(!barriers.add(told.reader("b"), on: other))
    #expect(!barriers.add(told.reader("c"), on: one))
    let group = barriers.takeAll()
    #expect(!group.isEmpty && barriers.takeAll().isEmpty)
    group.answer(.success(()))
    #expect(told.all.isEmpty, "nobody is told but on its own event loop")
    one.run()
    #expect(told.all == ["a read", "c read"])
    other.run()
    #expect(told.all == ["a read", "c read", "b read"])
  }

  @Test("Readers that arrive during a turn wake no thread, and are served by the next turn")
  func awaiting() {
    #expect(barriers.add(told.reader("a"), on: one))
    #expect(!barriers.takeAll().isEmpty)
    #expect(!barriers.add(told.reader("b"), on: one))
    #expect(barriers.awaitReaders(), "so the raft thread takes another turn by itself")
    #expect(!barriers.takeAll().isEmpty)
    #expect(!barriers.awaitReaders())
    #expect(barriers.add(told.reader("c"), on: one))
  }

  @Test("When the node stops, waiting readers are refused once, and later ones at once")
  func stopping() {
    #expect(barriers.add(told.reader("a"), on: one))
    barriers.stop().answer(.failure(.stopped))
    #expect(!barriers.add(told.reader("b"), on: one))
    #expect(barriers.stop().isEmpty && barriers.takeAll().isEmpty)
    one.run()
    #expect(told.all == ["a refused", "b refused"])
  }
}

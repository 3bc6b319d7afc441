import DeliveryCore
import FolderCore
import Primitives
import Testing

@Suite struct JanitorQueueTests {
  private func trash(_ count: Int) -> TrashQueue {
    TrashQueue(
      (0..<count).map { .init(name: "\($0)", bytes: 10, movedAtMilliseconds: Int64($0), key: Bytes("k\($0)")) })
  }

  @Test("The trash gives up what has had its grace, and more while the disk is below a floor")
  func due() {
    var trash = trash(10)
    trash.remove("1")
    func due(_ bytes: Int64, _ inodes: Int64, limit: Int = 9) -> [String] {
      trash.due(graceMilliseconds: 100, missing: (bytes, inodes), limit: limit, now: 102).map(\.name)
    }
    #expect(due(0, 0) == ["0", "2"])
    #expect(due(25, 0) == ["0", "2", "3"])
    #expect(due(0, 4) == ["0", "2", "3", "4"])
    #expect(due(1_000, 0, limit: 1) == ["0"])
    #expect((trash.count, trash.bytes, trash.inodes) == (9, 90, 9))
  }

  @Test("A clock that is set back prolongs the grace by no more than itself")
  func clock() {
    var trash = trash(1)
    #expect(trash.due(graceMilliseconds: 100, missing: (0, 0), limit: 9, now: -5_000).isEmpty)
    #expect(trash.due(graceMilliseconds: 100, missing: (0, 0), limit: 9, now: -4_900).count == 1)
  }

  @Test("Every key in the trash is asked for in turn, and only its latest file comes back")
  func keys() {
    var trash = trash(5)
    trash.add(.init(name: "again", bytes: 1, movedAtMilliseconds: 9, key: "k0"))
    #expect((0..<3).map { _ in trash.nextKeys(limit: 3) } == [["k3", "k4", "k0"], ["k1", "k2"], ["k3", "k4", "k0"]])
    trash.remove("0")
    #expect(trash.name(of: "k0") == "again")
  }

  /// Runs a command that takes 10 ms, and returns what was deleted and the number of runs.
  private func run(
    _ queue: inout CommandQueue, from start: Int64 = 0, until end: Int64, fails: ([Bytes]) -> Bool
  ) -> (done: [UInt64], runs: Int) {
    var (done, runs): ([UInt64], Int) = ([], 0)
    for now in stride(from: start, to: end, by: 10) {
      guard let keys = queue.begin(at: now) else { continue }
      runs += 1
      done += queue.end(hasSucceeded: !fails(keys), at: now + 10)
    }
    return (done, runs)
  }

  private func queue(_ count: UInt64) -> CommandQueue {
    var queue = CommandQueue()
    for number in 1...count { queue.add(number, Bytes("k\(number)")) }
    return queue
  }

  @Test("A key for which the command always fails holds up no other")
  func poison() {
    var queue = queue(500)
    #expect(run(&queue, until: 20_000) { $0.contains("k77") }.done.sorted() == (1...500).filter { $0 != 77 })
    #expect(queue.sequences == [77])
  }

  @Test("A store that is away is asked rarely, and gets all keys afterwards")
  func outage() {
    var queue = queue(200)
    #expect(run(&queue, until: 3_600_000) { _ in true }.runs < 100)
    #expect(run(&queue, from: 3_600_000, until: 3_700_000) { _ in false }.done.sorted() == Array(1...200))
  }

  @Test("A cancelled eviction is not tried again")
  func cancel() {
    var queue = queue(3)
    queue.cancel(1)
    #expect(queue.begin(at: 0) == ["k2", "k3"])
    queue.cancel(2)
    queue.add(3, "k3")
    #expect(queue.end(hasSucceeded: false, at: 0) == [])
    #expect(queue.sequences == [3])
  }
}

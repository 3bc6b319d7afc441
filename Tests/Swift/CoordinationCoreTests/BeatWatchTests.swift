import CoordinationCore
import Primitives
import Testing

private func at(_ seconds: Double) -> MonotonicTime { MonotonicTime(nanoseconds: Int64(seconds * 1e9)) }

private struct Monitor {
  var watch = BeatWatch(tickMilliseconds: 1_000, memoryMilliseconds: 3_600_000)
  var verdicts: [BeatWatch.Verdict] = []

  mutating func beat(_ name: String, _ number: Int64, at seconds: Double) {
    watch.heard(name, beat: number, intervalMilliseconds: 30_000, at: at(seconds), &verdicts)
  }
  /// Ticks once a second from `start` to `end`.
  mutating func ticks(from start: Int, to end: Int) {
    for second in start...end { watch.tick(at: at(Double(second)), &verdicts) }
  }
  mutating func take() -> [String] {
    defer { verdicts = [] }
    return verdicts.map { "\($0.name) \($0.state)" }
  }
}

@Suite("Coordination: heartbeats") struct BeatWatchTests {
  @Test("A node is late after one missed heartbeat, down after three, and up at the next")
  func life() {
    var monitor = Monitor()
    monitor.beat("a", 1, at: 0)
    #expect(monitor.take() == ["a up"])
    monitor.ticks(from: 1, to: 30)
    monitor.beat("a", 2, at: 30)
    monitor.beat("a", 2, at: 45)  // Nothing new: the same beat in another list.
    monitor.ticks(from: 31, to: 60)
    #expect(monitor.take() == [])
    monitor.ticks(from: 61, to: 61)
    #expect(monitor.take() == ["a late"])
    monitor.ticks(from: 62, to: 120)
    #expect(monitor.take() == [])
    monitor.ticks(from: 121, to: 121)
    #expect(monitor.take() == ["a down"])
    monitor.beat("a", 3, at: 130)
    #expect(monitor.take() == ["a up"])
  }

  @Test("A hanging node stays down until its next heartbeat")
  func hanging() {
    var monitor = Monitor()
    monitor.beat("a", 1, at: 0)
    monitor.ticks(from: 1, to: 91)
    #expect(monitor.take() == ["a up", "a late", "a down"])
    monitor.beat("a", 1, at: 95)
    #expect(monitor.take() == [])
    monitor.beat("a", 2, at: 100)
    #expect(monitor.take() == ["a up"])
    // The same for an instance that has left: when it comes back, it writes its key again.
    monitor.watch.gone("a", at: at(101), &monitor.verdicts)
    monitor.beat("a", 2, at: 102)
    #expect(monitor.take() == ["a down"])
    monitor.beat("a", 3, at: 103)
    #expect(monitor.take() == ["a up"])
  }

  @Test("A node whose key is deleted is down at once, and remembered for an hour")
  func gone() {
    var monitor = Monitor()
    monitor.beat("a", 1, at: 0)
    monitor.watch.gone("a", at: at(5), &monitor.verdicts)
    monitor.watch.gone("a", at: at(6), &monitor.verdicts)
    #expect(monitor.take() == ["a up", "a down"])
    monitor.watch.tick(at: at(3_604), &monitor.verdicts)
    #expect(monitor.watch.nodes["a"]?.state == .down)
    monitor.watch.tick(at: at(3_605), &monitor.verdicts)
    #expect(monitor.watch.nodes.isEmpty)
  }

  @Test("No node is late or down because the store was unavailable")
  func blind() {
    var monitor = Monitor()
    monitor.beat("a", 1, at: 0)
    monitor.watch.setBlind(true, at: at(10))
    monitor.ticks(from: 11, to: 500)
    monitor.watch.setBlind(false, at: at(500))
    monitor.ticks(from: 500, to: 530)
    #expect(monitor.take() == ["a up"])
    monitor.ticks(from: 531, to: 531)
    #expect(monitor.take() == ["a late"])
  }

  @Test("An interval is at most a month")
  func measureless() {
    var watch = BeatWatch(tickMilliseconds: 1_000, memoryMilliseconds: 3_600_000)
    var verdicts: [BeatWatch.Verdict] = []
    watch.heard("a", beat: 1, intervalMilliseconds: .max, at: at(0), &verdicts)
    watch.tick(at: at(30 * 86_400), &verdicts)
    #expect(verdicts.map(\.state) == [.up])
    watch.tick(at: at(30 * 86_400 + 1), &verdicts)
    #expect(verdicts.map(\.state) == [.up, .late])
  }

  @Test("At most a thousand lost nodes are remembered")
  func bounded() {
    var monitor = Monitor()
    for number in 0..<2_000 {
      monitor.beat("n\(number)", 1, at: Double(number) / 1_000)
      monitor.watch.gone("n\(number)", at: at(Double(number) / 1_000), &monitor.verdicts)
    }
    monitor.ticks(from: 3, to: 3)
    #expect(monitor.watch.nodes.count == BeatWatch.maxDownNodes)
    #expect(monitor.watch.nodes["n1999"] != nil && monitor.watch.nodes["n0"] == nil)
  }
}

import Primitives
import SidecarCore
import Testing

/// Compares what the latest appends prove with everything that has moved the journal's head.
@Suite struct OwnAppendsTests {
  private struct Model {
    /// The head in the store, and the one that this process knows.
    var (head, known): (Bytes, Bytes) = ("0", "0")
    var revision: Int64 = 1
    var now: Int64 = 0
    var evictions: [(revision: Int64, at: Int64)] = []
    /// The last revisions at which evictions were cancelled, and at which an answer was lost.
    var (cancelledAt, unansweredAt): (Int64, Int64) = (0, 0)

    mutating func move(to head: Bytes) {
      revision += 1
      self.head = head
    }
  }

  @Test("Evictions stand until something else has moved the journal's head", arguments: 1...40 as ClosedRange<UInt64>)
  func moves(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var model = Model()
    var appends = OwnAppends()
    for step in 1...100 {
      model.now += Int64.random(in: 0...100, using: &random)
      let next = Bytes("\(step)")
      switch Int.random(in: 0..<12, using: &random) {
      case 0:
        model.move(to: next)
        model.cancelledAt = model.revision
      case 1:
        appends.send(next, after: model.known, at: model.now)
        if model.known == model.head, Bool.random(using: &random) { model.move(to: next) }
        (model.known, model.unansweredAt) = (model.head, model.revision)
      default:
        appends.send(next, after: model.known, at: model.now)
        let isTaken = model.known == model.head
        if isTaken {
          model.move(to: next)
          model.evictions.append((model.revision, model.now))
        }
        appends.answer(next, revision: isTaken ? model.revision : nil)
        model.known = model.head
      }
      for (revision, at) in model.evictions.suffix(12) {
        let stands = appends.stand(since: revision, head: model.head, at: model.now)
        if revision < model.cancelledAt || model.now - at > OwnAppends.memoryMilliseconds {
          #expect(!stands, "step \(step)")
        } else if revision > model.unansweredAt {
          #expect(stands, "step \(step)")
        }
      }
    }
  }

  @Test("An append that is under way counts, because the store may have carried it out")
  func underWay() {
    var appends = OwnAppends()
    appends.send("1", after: "0", at: 0)
    appends.answer("1", revision: 7)
    appends.send("2", after: "1", at: 10)
    #expect(appends.stand(since: 7, head: "2", at: 20))
    #expect(!appends.stand(since: 7, head: "3", at: 20))
    #expect(!appends.include(6, at: 20))
  }
}

import AttachmentCore
import DeliveryCore
import Primitives
import ShortForm
import Testing

@Suite("A subscriber at an attached sidecar")
struct SubscriberRelayTests {
  /// A relay, and the lines that it has sent to both sides.
  private struct Bench {
    static let noLeader = EventMessage.refused(.unavailable, "no leader")

    var relay = SubscriberRelay(noLeader: Bench.noLeader)
    var toMember: [String] = []
    var toSubscriber: [String] = []
    var connectCount = 0
    var doneCount = 0
    var isClosed = false

    mutating func step(_ events: SubscriberRelay.Event...) {
      var actions: [SubscriberRelay.Action] = []
      for event in events { relay.step(event, into: &actions) }
      for action in actions {
        switch action {
        case .connect: connectCount += 1
        case .toMember(let line): toMember.append(String(decoding: line, as: UTF8.self))
        case .toSubscriber(let line): toSubscriber.append(String(decoding: line, as: UTF8.self))
        case .lineDone: doneCount += 1
        case .close: isClosed = true
        }
      }
    }

    mutating func say(_ line: String) { step(.fromSubscriber(Array(line.utf8))) }
    mutating func answer(_ message: EventMessage) { step(.fromMember(message.bytes.dropLast())) }

    static func subscribed() -> Bench {
      var bench = Bench()
      bench.say("sub me")
      bench.step(.connected)
      bench.answer(hello())
      bench.toMember = []
      bench.toSubscriber = []
      return bench
    }
  }

  private static func hello(epoch: UInt32 = 1) -> EventMessage {
    .hello(.init(node: "n", epoch: epoch, first: 1, head: 0, acknowledged: 0))
  }

  @Test(
    "The next member gets the subscription, the pause and the unanswered lines, and the subscriber sees no second hello"
  )
  func moves() {
    var bench = Bench.subscribed()
    bench.say("pause")
    bench.answer(.ok(.plain(op: "pause")))
    bench.say("ack 7")
    bench.step(.ended(isOnPurpose: false))
    bench.say("stat")
    bench.toMember = []
    bench.step(.connected)
    #expect(bench.toMember == ["sub me", "pause", "ack 7", "stat"])
    for message in [Self.hello(), .ok(.plain(op: "pause")), .ok(.acknowledged(floor: 7))] { bench.answer(message) }
    #expect(
      bench.toSubscriber == [EventMessage.ok(.plain(op: "pause")).line, EventMessage.ok(.acknowledged(floor: 7)).line])
    #expect(!bench.isClosed)
  }

  @Test("A member without a leader is left, but a subscriber that is fenced is not subscribed again")
  func endings() {
    var bench = Bench.subscribed()
    bench.answer(Bench.noLeader)
    bench.step(.ended(isOnPurpose: true))
    #expect(bench.connectCount == 2 && !bench.isClosed && bench.toSubscriber.isEmpty)
    bench = Bench.subscribed()
    bench.answer(.refused(.fenced, "newer"))
    bench.step(.ended(isOnPurpose: true))
    #expect(
      bench.connectCount == 1 && bench.isClosed && bench.toSubscriber == [EventMessage.refused(.fenced, "newer").line])
  }

  @Test(
    "The subscriber is told and disconnected if its stream cannot go on",
    arguments: [hello(epoch: 2), .refused(.nosub, "another scope"), nil])
  func breaks(_ answer: EventMessage?) {
    var bench = Bench.subscribed()
    bench.step(.ended(isOnPurpose: false))
    if let answer {
      bench.step(.connected)
      bench.answer(answer)
    } else {
      bench.step(.unreachable(reason: "no member"))
    }
    #expect(bench.isClosed && bench.toSubscriber.count == 1 && bench.toSubscriber[0].hasPrefix(#"{"t":"err""#))
  }

  @Test("A connection whose input has ended stays open only for a subscription")
  func endOfInput() {
    var bench = Bench()
    bench.say("stat")
    bench.step(.inputEnded, .connected)
    #expect(!bench.isClosed)
    bench.answer(.refused(.nosub, "subscribe first"))
    #expect(bench.isClosed)
    bench = Bench.subscribed()
    bench.step(.inputEnded)
    #expect(!bench.isClosed)
  }

  @Test("However often members are lost, each line gets one answer, in its order", .long, arguments: 0..<20)
  func answersInOrder(_ seed: Int) {
    var random = SeededGenerator(seed: UInt64(seed))
    var bench = Bench.subscribed()
    let count: UInt64 = 2_000
    var asked: UInt64 = 0
    while bench.toSubscriber.count < count {
      switch Int.random(in: 0..<100, using: &random) {
      case 0:
        bench.toMember = []
        bench.step(.ended(isOnPurpose: false), .connected)
      case 1..<60 where asked < count:
        asked += 1
        bench.say("wip \(asked)")
        bench.say("")
      default:
        guard !bench.toMember.isEmpty else { continue }
        let sequence = UInt64(bench.toMember.removeFirst().dropFirst("wip ".count))
        bench.answer(sequence.map { .ok(.one(op: "wip", sequence: $0)) } ?? Self.hello())
      }
      #expect(bench.toMember.count <= AttachmentProtocol.maxOpenLines)
    }
    #expect(bench.toSubscriber == (1...count).map { EventMessage.ok(.one(op: "wip", sequence: $0)).line })
    #expect(bench.doneCount == 2 * Int(count) + 1)
  }
}

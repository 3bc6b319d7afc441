import DeliveryCore
import JanitorCore
import Primitives
import ShortForm
import Testing

@Suite(.long) struct ReportQueueTests {
  private func keys(_ prefix: String) -> [Bytes] { (100..<200).map { Bytes("\(prefix)\($0)") } }

  private func keys(in request: JanitorRequest) -> [Bytes] {
    switch request {
    case .report(let news): news.map(\.key)
    case .deletedForSpace(let keys, _, _): keys
    default: []
    }
  }

  @Test("A refusal drops the report of one entry, and all others arrive in their order")
  func refusal() {
    let refused: [Bytes] = ["deleted137", "used100", "used199"]
    var queue = ReportQueue()
    for key in keys("deleted") { queue.noteDeletionForSpace(of: key, under: .size) }
    queue.news = keys("used").map { JanitorNews($0, .opened) }
    queue.seal(in: "/c")
    var arrived: [Bytes] = []
    var dropped: [Bytes] = []
    while let request = queue.nextRequest {
      if Set(keys(in: request)).isDisjoint(with: refused) {
        arrived += keys(in: request)
        queue.noteAnswer()
      } else if let key = queue.noteRefusal() {
        dropped.append(key)
      }
    }
    let others = (keys("deleted") + keys("used")).filter { !refused.contains($0) }
    #expect(dropped == refused)
    #expect(arrived == others)
  }

  @Test("Repeated uses do not pile up behind a request that gets no answer")
  func backlog() {
    var queue = ReportQueue()
    queue.news = [JanitorNews("first", .opened)]
    for _ in 0..<200 {
      queue.seal(in: "/c")
      queue.news += keys("used").map { JanitorNews($0, .opened) }
    }
    var arrived: [Bytes] = []
    while let request = queue.nextRequest {
      arrived += keys(in: request)
      queue.noteAnswer()
      queue.seal(in: "/c")
    }
    let expected = Set(keys("used")).union(["first"])
    #expect(Set(arrived) == expected)
    #expect(arrived.count < 2_000)
  }
}

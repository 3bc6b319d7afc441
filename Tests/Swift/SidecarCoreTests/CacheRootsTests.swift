import DeliveryCore
import Primitives
import SidecarCore
import Testing

@Suite("Who keeps the limits on space")
struct CacheRootsTests {
  private typealias Subscriber = CacheRoots.Subscriber

  private func janitor(_ name: String, at server: Subscriber.Server, _ duty: SpaceDuty?) -> Subscriber {
    var subscriber = Subscriber(name, server: server)
    subscriber.duty = duty
    subscriber.hasReported = duty != nil
    return subscriber
  }

  private func roots(_ subscribers: Subscriber..., settings: String = "", mayGainRoots: Bool = false) throws
    -> CacheRoots
  {
    CacheRoots(try CachePolicy(flag: "c:size=1GB" + settings), subscribers: subscribers, mayGainRoots: mayGainRoots)
  }

  @Test("Without a janitor, and for a share, the evictor keeps the size")
  func evictor() throws {
    let program = try roots(Subscriber("server", server: .other))
    let share = try roots(janitor("janitor-c", at: .other, .sidecar), settings: ",share=1/2")
    for roots in [program, share] {
      #expect(roots.needsSizeKept(isEvictor: true))
      #expect(!roots.needsSizeKept(isEvictor: false))
    }
  }

  @Test("The member beside the only root keeps the size, also with a listener and a command")
  func onlyRoot() throws {
    let others = (log: Subscriber("log", server: .other), command: Subscriber("janitor-c-exec", server: .other))
    let beside = try roots(janitor("janitor-c", at: .this, .janitor), others.log, others.command)
    #expect(beside.needsSizeKept(isEvictor: false))
    #expect(!beside.isShared)
    #expect(!beside.mayHaveCopies)
    #expect(try !roots(janitor("janitor-c", at: .other, nil), others.log).needsSizeKept(isEvictor: true))
  }

  @Test("The sidecar waits for the first report of a janitor that has just subscribed")
  func firstReport() throws {
    #expect(try !roots(janitor("janitor-c", at: .this, nil)).needsSizeKept(isEvictor: true))
    #expect(try roots(janitor("janitor-c", at: .this, .sidecar)).needsSizeKept(isEvictor: true))
    #expect(try roots(janitor("janitor-c", at: .none, nil)).needsSizeKept(isEvictor: true))
  }

  @Test("The entries of a machine whose janitor has not subscribed yet cost no other root its files")
  func newRoot() throws {
    let roots = try roots(janitor("janitor-c", at: .this, .janitor), mayGainRoots: true)
    #expect(roots.isShared)
    #expect(!roots.needsSizeKept(isEvictor: true))
  }

  @Test("Among several roots, the sum is kept only for one that cannot keep its own size")
  func severalRoots() throws {
    let own = janitor("janitor-c", at: .this, .janitor)
    #expect(try !roots(own, janitor("janitor-c@new", at: .this, nil)).needsSizeKept(isEvictor: true))
    #expect(try roots(own, janitor("janitor-c@old", at: .this, .sidecar)).needsSizeKept(isEvictor: false))
    #expect(try roots(janitor("east", at: .this, .janitor), Subscriber("west", server: .other)).mayHaveCopies)
  }

  @Test("Each referrer comes before those that it needs, and a ring ends")
  func referrers() {
    var graph = ReferrerGraph()
    graph.add("tree", refs: ["blob"], usedAt: 1)
    graph.add("action", refs: ["blob", "tree"], usedAt: 2)
    #expect(graph.referrers(of: "blob") == ["action", "tree"])
    graph.add("blob", refs: ["action"], usedAt: 3)
    #expect(graph.referrers(of: "blob") == ["action", "tree"])
  }
}

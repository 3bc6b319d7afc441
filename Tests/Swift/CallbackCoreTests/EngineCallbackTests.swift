import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import Testing

@Suite("The calls for a CI engine")
struct EngineCallbackTests {
  @Test("Quick calls follow each other, also after a refused connection, and a failing one holds up no other")
  func order() throws {
    var bench = CallbackBench.ofEngine()
    bench.cancelPipelines(1...3)
    #expect(bench.open.count == 1)
    bench.endFirst(.refused(reason: "busy"))
    #expect(bench.state.isRefused)
    bench.pass(milliseconds: 20)
    #expect([bench.endFirst(.answered(.init(status: 409))), bench.endFirst(), bench.endFirst()] == [1, 2, 3])
    #expect(bench.ownAnswers == [.nak(1), .ack(2), .ack(3)])
    #expect(!bench.state.isRefused)
  }

  @Test("A call is joined by a single other one after 50 ms")
  func headStart() {
    var bench = CallbackBench.ofEngine()
    bench.cancelPipelines(1...2)
    bench.pass(milliseconds: 49)
    #expect(bench.openSequences == [1])
    bench.pass(milliseconds: 1)
    #expect(bench.openSequences == [1, 2])
  }

  @Test("A burst takes all 16 places within ten milliseconds, but no call joins one about the same ID")
  func burst() {
    var bench = CallbackBench.ofEngine()
    bench.cancelPipelines(1...2, id: "same")
    bench.cancelPipelines(3...300)
    for _ in 0..<10 { bench.pass(milliseconds: 1) }
    #expect(bench.openSequences == [1] + Array(3...17))
  }

  @Test("No call begins before the one ahead of it has its connection")
  func connections() {
    var bench = CallbackBench.ofEngine()
    bench.connects = false
    bench.cancelPipelines(1...300)
    bench.pass(seconds: 1)
    #expect(bench.openSequences == [1])
  }

  @Test("An event that several names bring gets one call, and a former name ends when it has none left")
  func formerNames() {
    var bench = CallbackBench.ofEngine(formerNames: ["a", "b"])
    bench.cancelPipelines(1...2, as: "a")
    bench.cancelPipelines(1...1, as: "b")
    #expect([bench.endFirst(), bench.endFirst()] == [1, 2])
    #expect(!bench.others.contains(.retire(name: "a")))
    bench.receipt.floor = 2
    bench.cancelPipelines(2...2, as: "b")
    #expect(bench.open.isEmpty)
    #expect(bench.answers["a"] == [.ack(1), .ack(2)])
    #expect(bench.answers["b"] == [.ack(1), .ack(2)])
    bench.pass(milliseconds: CallbackReport.intervalMilliseconds)
    #expect(bench.others.suffix(2) == [.retire(name: "b"), .retire(name: "a")])
  }

  @Test("A cancel from before a restore acknowledges no event after it")
  func restore() {
    var bench = CallbackBench.ofEngine()
    bench.cancelPipelines(1...1)
    bench.step(.streamEnded(name: CallbackBench.name))
    bench.step(.received([.hello(epoch: 2, head: 0)], name: CallbackBench.name))
    bench.endFirst()
    #expect(bench.ownAnswers.isEmpty)
  }

  @Test("Each setting has a name, and a stored name without a setting is a former one")
  func names() throws {
    let stored = "m\ncallback-a:pipelines@m\ncallback-b:pipelines@m\ncallback-gone:pipelines@m\ncallback-a@m\n"
    var plan = CallbackPlan()
    plan.caches["a"] = try CallbackSettings("unix:/1;kinds=pipeline-cancel")
    plan.caches["b"] = try CallbackSettings("unix:/1;kinds=confirm-timeout")
    plan.engine = try CallbackSettings.forEngine("unix:/2")
    let engines = CallbackNames(stored: stored, machine: "other").engines(of: plan)
    #expect(engines.map(\.name) == ["callback:pipelines@m", "callback-a:pipelines@m"])
    #expect(engines.map(\.formerNames) == [["callback-gone:pipelines@m"], []])
    #expect(engines.map(\.furtherNames) == [[], ["callback-b:pipelines@m"]])
    #expect(engines.map(\.kinds.count) == [3, 2])
  }
}

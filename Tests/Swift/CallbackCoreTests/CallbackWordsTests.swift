import DeliveryCore
import Testing
import TextFormats

@Suite("Facts that no text decides")
struct CallbackWordsTests {
  private func problem(_ fields: String) throws -> CallbackReport.Problem? {
    CallbackReport(fields: try JSONValue(parsing: Array(#"{"socket":"/s","calls":{\#(fields),"remedy":""}}"#.utf8)))?
      .calls
  }

  @Test("A problem's code says that the server is away, whatever its reason")
  func codes() throws {
    #expect(try problem(#""code":"no-listener","reason":"reworded""#)?.isAbsence == true)
    #expect(try problem(#""code":"of-a-later-release","reason":"there is no such socket""#)?.isAbsence == false)
  }

  @Test(
    "The two sentences of 0.12 are sent and understood",
    arguments: [
      (CallbackReport.Problem.noSocket, "there is no such socket"), (.noListener, "no server listens on that socket"),
    ])
  func sentences(own: CallbackReport.Problem, reason: String) throws {
    #expect(own.reason == reason)
    #expect(try problem(#""reason":"\#(reason)""#)?.code == own.code)
  }

  @Test("A name gives its subscriber's role")
  func roles() {
    #expect(SubscriberRole("janitor-c@east").machine(withRootOf: "c") == "east")
    #expect(SubscriberRole("janitor-cd@east").machine(withRootOf: "c") == nil)
    #expect(SubscriberRole("janitor-c").machine(withRootOf: "c") == nil)
    #expect(SubscriberRole("janitor-c-exec@east").kind == .command)
    #expect(SubscriberRole("mine-dry-run").isDryRun)
    #expect(SubscriberRole("callback-c:pipelines@east").callback?.isForEngine == true)
    #expect(SubscriberRole("callback-c:dry-run@east").callback?.cache == "c")
    #expect(SubscriberRole("callback-c:dry-run@east").isTrial && !SubscriberRole("callback-c@ci-dry-run").isTrial)
    #expect(SubscriberRole("callback-server").kind == .program)
  }
}

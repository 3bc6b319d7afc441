import EtcdClient
import NIOCore
import Testing
import Wire

/// Which requests may be repeated, and on which member.
@Suite("EtcdClient: what may be repeated") struct VerdictTests {
  private func verdict(
    _ reach: GRPCCallEnd.Reach, _ code: GRPCCode = .unavailable, _ message: String = "m",
    _ repetition: UnaryMethod.Repetition = .write, hasCredentials: Bool = false
  ) -> Verdict {
    Verdict.of(GRPCCallEnd(GRPCStatus(code, message), reach), repetition, hasCredentials: hasCredentials)
  }

  @Test("A write is repeated only when it was certainly not applied")
  func writes() {
    #expect(verdict(.untouched) == .again("m"))
    #expect(verdict(.lost) == .failed(.unanswered("m")))
    for text in ["etcdserver: no leader", "etcdserver: too many requests", "raft proposal dropped"] {
      #expect(verdict(.answered, .unavailable, text) == .again(text))
    }
    for text in ["etcdserver: leader changed", "etcdserver: request timed out", "etcdserver: server stopped"] {
      #expect(verdict(.answered, .unavailable, text) == .failed(.unanswered(text)))
    }
    for code in [GRPCCode.unknown, .internal, .cancelled, .deadlineExceeded, .aborted, .dataLoss] {
      #expect(verdict(.answered, code) == .failed(.unanswered("m")))
    }
    #expect(
      verdict(.answered, .notFound, "etcdserver: requested lease not found")
        == .failed(.refused(.init(code: .notFound, message: "etcdserver: requested lease not found"))))
  }

  @Test("A read is repeated whenever that can help")
  func reads() {
    for reach in [GRPCCallEnd.Reach.untouched, .lost, .answered] {
      #expect(verdict(reach, .unavailable, "m", .read) == .again("m"))
    }
    #expect(verdict(.unusable, .unavailable, "m", .read) == .failed(.badAnswer("m")))
    #expect(
      verdict(.answered, .outOfRange, "etcdserver: mvcc: required revision has been compacted", .read)
        == .failed(.compacted(compactRevision: nil)))
    #expect(verdict(.answered, .ok, "", .read) == .succeeded)
  }

  @Test("Refused renewals of a former leader are repeated, whatever their code")
  func renewals() {
    let text = "not a primary lessor"
    #expect(verdict(.answered, .unknown, text, .repeatable) == .again(text))
  }

  @Test("An expired token is renewed if there is a user")
  func tokens() {
    let text = "etcdserver: invalid auth token"
    #expect(verdict(.answered, .unauthenticated, text, hasCredentials: true) == .againWithNewToken(text))
    #expect(
      verdict(.answered, .unauthenticated, text)
        == .failed(.refused(.init(code: .unauthenticated, message: text))))
  }

  @Test("Failing endpoints are avoided for longer each time")
  func endpoints() throws {
    var policy = EtcdClientConfiguration.RetryPolicy()
    policy.firstPause = .milliseconds(100)
    policy.maxPause = .milliseconds(350)
    let endpoints = try ["a:1", "b:1", "c:1"].map { text throws(EtcdError) in try EtcdEndpoint(text) }
    var roster = EndpointRoster(endpoints, pauses: Pauses(policy), first: 1)
    func at(_ milliseconds: Int64) -> NIODeadline { .uptimeNanoseconds(1) + .milliseconds(milliseconds) }
    func choice(_ index: Int, _ milliseconds: Int64? = nil) -> EndpointRoster.Choice {
      .init(index: index, notBefore: milliseconds.map { at($0) })
    }
    #expect(roster.next(at: at(0)) == choice(1))
    roster.failed(1, at: at(0), chance: 1)
    #expect(roster.next(at: at(0)) == choice(2))
    roster.failed(2, at: at(10), chance: 0)
    #expect(roster.next(at: at(10)) == choice(0))
    roster.failed(0, at: at(20), chance: 1)
    // All endpoints pause, so the client waits for the first that ends its pause. Chance shortens a pause to half at
    // most.
    #expect(roster.next(at: at(30)) == choice(2, 60))
    #expect(roster.next(at: at(100)) == choice(1))
    for _ in 0..<3 { roster.failed(1, at: at(200), chance: 1) }
    roster.failed(2, at: at(200), chance: 1)
    roster.failed(0, at: at(200), chance: 1)
    #expect(roster.next(at: at(300)) == choice(2, 400))
    roster.worked(1)
    #expect(roster.next(at: at(300)) == choice(1))
  }
}

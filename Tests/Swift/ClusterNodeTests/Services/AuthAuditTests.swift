import ClusterNode
import Primitives
import Synchronization
import Testing

/// Reports of refusals: they state the user, the method and the reason, their rate is limited, and the omitted ones are
/// counted.
@Suite struct AuthAuditTests {
  private final class Lines: Sendable {
    let all = Mutex<[AuthAudit.Refusal]>([])
  }

  @Test("The audit log is limited per second and counts what it omits")
  func limit() {
    let lines = Lines()
    let audit = AuthAudit { refusal in lines.all.withLock { $0.append(refusal) } }
    let start = MonotonicTime(nanoseconds: 5_000_000_000)
    for number in 0..<50 {
      audit.note("/m", user: "u", reason: "r", at: start.advanced(byMilliseconds: Int64(number)))
    }
    #expect(lines.all.withLock { $0.count } == AuthAudit.linesPerSecond)
    audit.note("/n", user: nil, reason: "s", at: start.advanced(byMilliseconds: 1_000))
    audit.note("/n", user: nil, reason: "s", at: start.advanced(byMilliseconds: 1_001))
    let told = lines.all.withLock { $0.suffix(2).map { $0 } }
    #expect(told[0].method == "/n" && told[0].user == nil && told[0].reason == "s")
    #expect(told[0].untold == 50 - AuthAudit.linesPerSecond)
    #expect(told[1].untold == 0)
  }
}

import DequeModule
import Primitives
import SidecarCore

/// The order in which `JournalWriter` does its jobs. A caller waits for the event of a CI engine, so such an event takes turns
/// with the other jobs, however many of these wait. Revivals that wait in a row share a commit.
struct JournalQueue {
  private var additions: Deque<JournalWriter.Job> = []
  private var others: Deque<JournalWriter.Job> = []
  private var wasAddition = false

  mutating func append(_ job: JournalWriter.Job) {
    if case .add = job { additions.append(job) } else { others.append(job) }
  }

  mutating func takeNext() -> JournalWriter.Job? {
    wasAddition = !additions.isEmpty && (!wasAddition || others.isEmpty)
    if wasAddition { return additions.removeFirst() }
    guard case .revive(var requests)? = others.first else { return others.popFirst() }
    others.removeFirst()
    var entries = Set(requests.flatMap(\.candidates).map(\.entry))
    while case .revive(let next)? = others.first {
      let more = next.flatMap(\.candidates).map(\.entry)
      guard entries.count + more.count <= JournalWriter.maxRevivalsPerAppend, entries.isDisjoint(with: more) else {
        break
      }
      entries.formUnion(more)
      requests += next
      others.removeFirst()
    }
    return .revive(requests)
  }
}

import DeliveryCore
import Synchronization

/// Collects answers in any order, and returns them in the order of the requests.
package final class AnswerSheet: Sendable {
  private struct State {
    var answers: [EventMessage?]
    var missing: Int
  }

  private let state: Mutex<State>
  private let complete: @Sendable ([EventMessage]) -> Void

  package init(count: Int, complete: @escaping @Sendable ([EventMessage]) -> Void) {
    state = Mutex(State(answers: Array(repeating: nil, count: count), missing: count))
    self.complete = complete
    if count == 0 { complete([]) }
  }

  package func fill(_ index: Int, _ answer: EventMessage) {
    let finished: [EventMessage?]? = state.withLock { state in
      guard state.answers[index] == nil else { return nil }
      state.answers[index] = answer
      state.missing -= 1
      return state.missing == 0 ? state.answers : nil
    }
    if let finished { complete(finished.compactMap(\.self)) }
  }
}

import DeliveryCore
import Dispatch
import HostSupport
import Synchronization

/// A request to the store that has been sent. The janitor looks for its answer when it has time.
package final class StoreRequest: Sendable {
  package typealias Answer = Result<JanitorAnswer, IndexClient.Failure>

  let request: JanitorRequest
  private let endsAt = monotonicMilliseconds() + IndexClient.answerTimeout.nanoseconds / 1_000_000
  private let answer = Mutex<Answer?>(nil)
  private let arrival = DispatchSemaphore(value: 0)

  init(_ request: JanitorRequest) { self.request = request }

  /// On any thread.
  package func deliver(_ delivered: Answer) {
    answer.withLock { $0 = delivered }
    arrival.signal()
  }

  func answer(withinMilliseconds time: Int64) -> Answer {
    let timeLeft = endsAt - monotonicMilliseconds()
    _ = arrival.wait(timeout: .now() + .milliseconds(Int(max(0, min(time, timeLeft)))))
    return answer.withLock { $0 } ?? .failure(time < timeLeft ? .pending : .away("no answer in time"))
  }
}

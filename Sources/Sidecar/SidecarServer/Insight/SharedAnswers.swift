import Synchronization

/// Gives the same answer to all who ask within a short time, so that many browsers cost as much as one.
final class SharedAnswers<Value: Sendable>: Sendable {
  private struct Answer {
    var begun: ContinuousClock.Instant
    var validity: Duration
    var response: Task<Value, Never>
  }

  private let answers = Mutex<[String: Answer]>([:])

  /// `name` identifies the question; there must be a bounded number of them.
  func response(
    _ name: String, validFor validity: Duration, _ body: @escaping @Sendable () async -> Value
  ) async -> Value {
    let now = ContinuousClock.now
    let response = answers.withLock { answers in
      if let known = answers[name], now - known.begun < known.validity { return known.response }
      let response = Task { await body() }
      answers[name] = Answer(begun: now, validity: validity, response: response)
      return response
    }
    return await response.value
  }
}

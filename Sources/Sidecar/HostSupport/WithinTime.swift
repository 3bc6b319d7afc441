/// Returns the result of `body`, or nil if it takes longer than `time`. In that case `body` is cancelled, and its end
/// is not awaited.
package func within<Value: Sendable>(
  _ time: Duration, _ body: @escaping @Sendable () async -> Value
) async -> Value? {
  let (answers, answer) = AsyncStream<Value>.makeStream()
  let work = Task {
    answer.yield(await body())
    answer.finish()
  }
  let timer = Task {
    // Cancelled when the answer has arrived.
    try? await Task.sleep(for: time)
    answer.finish()
  }
  defer {
    work.cancel()
    timer.cancel()
  }
  return await answers.first { _ in true }
}

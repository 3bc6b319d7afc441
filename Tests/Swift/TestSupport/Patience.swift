/// How long a test waits for something that has to happen. A test that passes does not wait that long, so there is room
/// for machines that stand still for seconds.
package let patience = Duration.seconds(300)

/// Polls until `condition` holds; false if it does not within `patience`.
package func holdsInTime(_ condition: () async throws -> Bool) async rethrows -> Bool {
  let end = ContinuousClock.now + patience
  while true {
    // The last look begins after the end, because this task may have stood still itself.
    let isLast = ContinuousClock.now >= end
    if try await condition() { return true }
    if isLast { return false }
    // A cancelled task waits no longer.
    guard (try? await Task.sleep(for: .milliseconds(5))) != nil else { return false }
  }
}

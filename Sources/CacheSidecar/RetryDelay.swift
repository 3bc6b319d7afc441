/// The pause before failed work on the store is tried again. It doubles with each failure, and begins anew when the work has
/// gone on for a while.
struct RetryDelay {
  private static let first = Duration.milliseconds(100)
  /// While the store does not answer: about the length of an election. Evictions must resume soon after it.
  private static let longestWhileAway = Duration.seconds(1)
  /// For any other failure, which a short wait does not mend.
  private static let longest = Duration.seconds(10)

  private var next = Self.first
  private var resumedAt = ContinuousClock.now

  /// Takes the pause after this failure. Returns false if the task is cancelled.
  mutating func wait(after error: any Error) async -> Bool {
    if ContinuousClock.now - resumedAt > Self.longest { next = Self.first }
    var pause = next
    if case .unavailable? = error as? SidecarStoreError { pause = min(pause, Self.longestWhileAway) }
    next = min(pause * 2, Self.longest)
    do { try await Task.sleep(for: pause) } catch { return false }
    resumedAt = .now
    return true
  }
}

package enum KeepOutcome: Hashable, Sendable {
  case kept
  case stale(livingGeneration: UInt64?)
  /// Another subscriber has already deleted the blob, so the eviction stands.
  case tooLate
  /// There is no eviction with this number.
  case unknown
  case failed
}

import Glibc
import Testing

extension Trait where Self == ConditionTrait {
  /// Skips a simulation or a random test that computes for seconds or minutes without optimization. With `LONG_TESTS=1`, it
  /// runs all the same.
  package static var long: ConditionTrait {
    .enabled(
      if: !ShortForm.isOn || getenv("LONG_TESTS") != nil, "it computes for long without optimization: Tests/run --all")
  }
}

import Glibc
import Primitives

/// Rests of the engine's thread during a commit, while callers are served. A commit of many changes would otherwise
/// occupy a processor for seconds. Its low priority alone does not help a thread that has to wait for the next tick of
/// the scheduler.
final class CommitRests {
  /// The thread rests after this much work, for the same time or less (`EngineLoad.restShare`).
  private static let workNanoseconds: Int64 = 1_000_000

  private let load: EngineLoad
  private var workBegan = MonotonicTime.now

  init(_ load: EngineLoad) { self.load = load }

  /// Called during the work, often.
  func giveWay() {
    guard MonotonicTime.now.nanoseconds - workBegan.nanoseconds >= Self.workNanoseconds else { return }
    let restNanoseconds = Int(Double(Self.workNanoseconds) * load.restShare)
    if restNanoseconds > 0 {
      var rest = timespec(tv_sec: 0, tv_nsec: restNanoseconds)
      // A signal only shortens the rest.
      nanosleep(&rest, nil)
    }
    workBegan = .now
  }
}

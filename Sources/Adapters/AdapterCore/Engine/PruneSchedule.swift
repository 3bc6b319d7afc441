/// Says when the engine should prune its build cache, and from which age on.
///
/// The cache shares layers with images, and the disk gains nothing while either has them. So it follows the images that go for
/// space. While the disk stays short nevertheless, the age is halved in steps. The engine of an attached sidecar depends on
/// that, because the member that plans for its disk does not know the build cache.
package struct PruneSchedule: Sendable {
  /// The time that the other caches of the disk have for making room, before each step.
  package static let stepMilliseconds: Int64 = 5_000

  private let holdMilliseconds: Int64
  private var wantedAge: Int64?
  private var shortage: (steppedAt: Int64, age: Int64)?

  package init(holdMilliseconds: Int64) { self.holdMilliseconds = holdMilliseconds }

  /// What has been unused for this long may go.
  package mutating func want(ageMilliseconds: Int64) { wantedAge = min(wantedAge ?? .max, ageMilliseconds) }

  package mutating func noteEvictionForSpace(idleMilliseconds: Int64) {
    want(ageMilliseconds: max(idleMilliseconds, holdMilliseconds))
  }

  package mutating func noteDisk(isShort: Bool, ttlMilliseconds: Int64, at now: Int64) {
    guard isShort else { return shortage = nil }
    guard let last = shortage else { return shortage = (now, ttlMilliseconds) }
    guard now - last.steppedAt >= Self.stepMilliseconds else { return }
    let age = max(last.age / 2, holdMilliseconds)
    shortage = (now, age)
    want(ageMilliseconds: age)
  }

  /// The age for the next prune; nil if none is due.
  package mutating func takeAge() -> Int64? { wantedAge.take() }
}

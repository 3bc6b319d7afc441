/// Says when a folder has to be walked again for its limits on space. That is for a folder whose new files the kernel does
/// not report: only the free space of its disk shows that something has arrived. Times are on a monotonic clock.
package struct WalkPace: Sendable {
  /// The pause after a walk while a limit may be exceeded: at least this long, and this multiple of the time that it took.
  package static let urgentPause: (milliseconds: Int64, share: Int64) = (500, 4)
  /// The same otherwise. A deletion elsewhere on the disk can hide an arrival.
  package static let usualPause: (milliseconds: Int64, share: Int64) = (5_000, 50)

  private var lastWalk: (endedAt: Int64, tookMilliseconds: Int64)?
  private var freeBytes: Int64?
  private var grownBytes: Int64 = 0
  private var hasChanged = false

  package init() {}

  package mutating func measured(freeBytes new: Int64) {
    defer { freeBytes = new }
    guard let freeBytes, freeBytes != new else { return }
    grownBytes += min(max(0, freeBytes - new), .max - grownBytes)
    hasChanged = true
  }

  /// The next walk may find more, although the disk does not change.
  package mutating func noteChange() { hasChanged = true }

  package mutating func noteBegin() {
    grownBytes = 0
    hasChanged = false
  }

  package mutating func noteWalk(ofMilliseconds time: Int64, at now: Int64) { lastWalk = (now, time) }

  /// `headroomBytes`: by how much the folder may grow before it exceeds a limit.
  package func isDue(headroomBytes: Int64, at now: Int64) -> Bool {
    guard let lastWalk else { return true }
    let pause = grownBytes > headroomBytes ? Self.urgentPause : Self.usualPause
    return hasChanged && now - lastWalk.endedAt >= max(pause.milliseconds, pause.share * lastWalk.tookMilliseconds)
  }
}

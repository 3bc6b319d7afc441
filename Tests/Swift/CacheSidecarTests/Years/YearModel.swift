import Primitives
import SidecarCore

/// The two guarantees and the order of size evictions, stated as plainly as possible. It shares no code with the product.
struct YearModel {
  struct Violation: Error, CustomStringConvertible {
    var description: String
  }

  /// Real time, heard time and the length of all gaps, each since the start.
  struct Times {
    var (real, heard, gaps): (Int64, Int64, Int64) = (0, 0, 0)
  }

  struct File {
    var used: Times
    /// The moment from which the upper bound counts: the use, or the end of an upgrade.
    var bounded: Times
    /// The TTL at the last use, and the longest that it has had since.
    var (ttl, longestTTL): (Int64, Int64)
    var eviction: (sequence: UInt64, generation: UInt64, reason: EvictionReason)?
  }

  static let hour: Int64 = 3_600_000
  static let day = 24 * hour
  static let fileBytes: Int64 = 1_000
  /// The shipped policy's.
  private static let (window, silence) = (hour, day)
  /// The year looks once an hour, a restart may take that look, and a shared lease may be a few minutes longer.
  private static let precision = 2 * hour + 600_000

  private(set) var now = Times()
  private(set) var files: [Bytes: File] = [:]
  private(set) var counts: [String: Int] = [:]
  private(set) var ttls = (usual: 7 * day, temporary: day)
  private var quiet: Int64 = 0
  /// The heard time at which a TTL was last applied to all entries.
  private var appliedAt = Int64.min / 2

  var liveBytes: Int64 { Int64(files.values.count { $0.eviction == nil }) * Self.fileBytes }

  private func ttl(of key: Bytes) -> Int64 { key.hasPrefix("tmp/") ? ttls.temporary : ttls.usual }

  func require(_ holds: Bool, _ text: @autoclosure () -> String) throws {
    if !holds { throw Violation(description: "day \(now.real / Self.day): \(text())") }
  }

  mutating func count(_ what: String) { counts[what, default: 0] += 1 }

  // MARK: Time

  mutating func run(for time: Int64, isDeaf: Bool) {
    let heard = isDeaf ? 0 : min(time, max(0, Self.silence - quiet))
    quiet += time
    (now.real, now.heard, now.gaps) = (now.real + time, now.heard + heard, now.gaps + time - heard)
  }

  mutating func standStill(for time: Int64, isGap: Bool) {
    now.real += time
    if isGap { now.gaps += time }
  }

  mutating func reported() { quiet = 0 }

  /// The upgrade counts as a long gap.
  mutating func upgraded() {
    for key in files.keys { files[key]?.bounded = Times(real: now.real, heard: now.heard, gaps: now.gaps - ttls.usual) }
  }

  // MARK: Events

  mutating func use(_ key: Bytes) {
    files[key] = File(used: now, bounded: now, ttl: ttl(of: key), longestTTL: ttl(of: key))
  }

  mutating func set(ttls new: (usual: Int64, temporary: Int64), appliesNow: Bool) {
    ttls = new
    if appliesNow { appliedAt = now.heard }
    for (key, var file) in files {
      if appliesNow, file.eviction == nil { (file.ttl, file.longestTTL) = (min(file.ttl, ttl(of: key)), 0) }
      file.longestTTL = max(file.longestTTL, ttl(of: key))
      files[key] = file
    }
  }

  /// `wall` is the wall clock's time at the start.
  mutating func take(_ items: [(sequence: UInt64, item: JournalItem)], wall: Int64) throws {
    var squeezed: [File] = []
    for (sequence, item) in items {
      switch item {
      case .evict(let entry, let generation, let reason, _, let idle, _, let used):
        guard let file = files[entry.key] else { throw Violation(description: "\(entry.key) is evicted, and unknown") }
        files[entry.key]?.eviction = (sequence, generation, reason)
        count("\(reason)")
        if reason == .size {
          squeezed.append(file)
        } else {
          try checkNotEarly(entry.key, file, ttl: max(file.ttl, ttl(of: entry.key)))
        }
        // An older sidecar's records have only an estimate.
        guard file.bounded.real == file.used.real else { continue }
        let errors = [now.real - idle - file.used.real, used - wall - file.used.real]
        try require(
          errors.allSatisfy { abs($0) <= Self.window } && errors[1] >= 0, "\(entry.key) has a wrong last use: \(errors)"
        )
      case .cancel(let entry, let of, _) where files[entry.key]?.eviction?.sequence == of:
        files[entry.key]?.eviction = nil
        count("taken back")
      case .cancel, .notice: break
      }
    }
    guard let newest = squeezed.map(\.used.real).max() else { return }
    let oldest = files.values.filter { $0.eviction == nil }.map(\.used.real).min() ?? .max
    try require(
      newest - Self.window <= oldest, "a size limit has taken an entry before one that was used less recently")
  }

  mutating func delete(_ key: Bytes) throws {
    guard let file = files.removeValue(forKey: key), file.eviction?.reason == .expired else { return }
    try checkNotEarly(key, file, ttl: ttl(of: key))
  }

  // MARK: The guarantees

  private func checkNotEarly(_ key: Bytes, _ file: File, ttl: Int64) throws {
    let unused = now.heard - file.used.heard
    try require(unused >= ttl, "\(key) goes too early, after \(unused / Self.hour) of \(ttl / Self.hour) heard hours")
  }

  /// Call it while the cache is heard.
  func checkNotLate() throws {
    // If that was in a gap, entries that had long been due go a little after its end.
    guard now.heard - appliedAt > ttls.usual / 64 + Self.precision else { return }
    for (key, file) in files where file.eviction == nil {
      let allowance = min(now.gaps - file.bounded.gaps, file.longestTTL)
      let bound = file.longestTTL * 5 / 4 + Self.window + allowance + Self.precision
      let unused = now.heard - file.bounded.heard
      try require(
        unused <= bound, "\(key) stays too long: \(unused / Self.hour) heard hours, at most \(bound / Self.hour)")
    }
  }

  var isSilent: Bool { quiet > Self.silence }
}

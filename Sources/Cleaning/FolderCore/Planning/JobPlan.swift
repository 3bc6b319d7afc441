/// What the kernel has reported during a job.
package struct JobRecord: Sendable {
  /// Every file time from here on is the job's, and every earlier one is older.
  package let begunAtMilliseconds: Int64
  /// The hashes of the keys.
  package var usedKeys: Set<UInt64> = []

  package init(begunAtMilliseconds: Int64) { self.begunAtMilliseconds = begunAtMilliseconds }
}

/// The entries that a job has not used. With a TTL, what other jobs have used within it stays too.
package struct JobPlan: Sendable {
  private struct Cache {
    var isUsed = false
    var unusedKeys: Set<UInt64> = []
  }

  let job: JobRecord
  /// The last uses, for the next job.
  package private(set) var uses = JobUses()
  private let nowMilliseconds: Int64
  private let ttlMilliseconds: Int64
  private let earlierUses: JobUses
  private var caches: [FolderPath: Cache] = [:]

  package init(_ job: JobRecord, now: Int64, ttlMilliseconds: Int64?, earlierUses: JobUses) {
    self.job = job
    nowMilliseconds = now
    self.ttlMilliseconds = ttlMilliseconds ?? 0
    self.earlierUses = earlierUses.shorteningPause(before: job.begunAtMilliseconds)
  }

  package mutating func add(_ entry: FolderEntry) {
    // A tool reads the stamps of its build folder without building, so only the units in it show a use.
    if entry.isScatteredBuildFolder { return }
    let key = pathHash(entry.path)
    // The kernel does not report a new hard link.
    let wasTouched = max(entry.times.changed, entry.times.accessed) >= job.begunAtMilliseconds
    let isUsed = wasTouched || job.usedKeys.contains(key)
    // An entry that the earlier jobs have not recorded counts as used now.
    let earlierUse = min(nowMilliseconds, earlierUses.times[key] ?? nowMilliseconds)
    let lastUse = isUsed ? nowMilliseconds : earlierUse
    uses.times[key] = lastUse
    let hasExpired = Retention.hasExpired(idleMilliseconds: nowMilliseconds - lastUse, ttlMilliseconds: ttlMilliseconds)
    let place = entry.place
    if caches[place] == nil { caches[place] = Cache() }
    if isUsed {
      caches[place]?.isUsed = true
    } else if hasExpired {
      caches[place]?.unusedKeys.insert(key)
    }
  }

  /// The caches of which the job has used nothing. They stay whole, because they may be those of another job.
  package var ignoredCaches: [FolderPath] { caches.filter { !$0.value.isUsed }.map(\.key) }

  func isUnused(_ entry: FolderEntry) -> Bool {
    guard let cache = caches[entry.place] else { return false }
    return cache.isUsed && cache.unusedKeys.contains(pathHash(entry.path))
  }
}

/// The entries that a command has not used. With a TTL, what other jobs have used within it stays too.
package struct JobPlan: Sendable {
  private struct Cache {
    var isUsed = false
    var unusedKeys: Set<UInt64> = []
  }

  /// Every file time from here on is the command's, and every earlier one is older.
  package let begunAtMilliseconds: Int64
  /// The last uses, for the next job.
  package private(set) var uses = JobUses()
  private let nowMilliseconds: Int64
  private let ttlMilliseconds: Int64
  private let earlierUses: JobUses
  private var caches: [FolderPath: Cache] = [:]

  package init(begunAt: Int64, now: Int64, ttlMilliseconds: Int64?, earlierUses: JobUses) {
    begunAtMilliseconds = begunAt
    nowMilliseconds = now
    self.ttlMilliseconds = ttlMilliseconds ?? 0
    self.earlierUses = earlierUses
  }

  /// `wasOpened`: the kernel has reported a use.
  package mutating func add(_ entry: FolderEntry, wasOpened: Bool) {
    // A tool reads the stamps of its build folder without building, so only the units in it show a use.
    if entry.isScatteredBuildFolder { return }
    let key = pathHash(entry.path)
    // The kernel does not report a new hard link.
    let wasTouched = max(entry.times.changed, entry.times.accessed) >= begunAtMilliseconds
    let isUsed = wasOpened || wasTouched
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

  /// The caches of which the command has used nothing. They stay whole, because they may be those of another job.
  package var ignoredCaches: [FolderPath] { caches.filter { !$0.value.isUsed }.map(\.key) }

  func isUnused(_ entry: FolderEntry) -> Bool {
    guard let cache = caches[entry.place] else { return false }
    return cache.isUsed && cache.unusedKeys.contains(pathHash(entry.path))
  }
}

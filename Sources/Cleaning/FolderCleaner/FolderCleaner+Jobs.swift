import FolderCore
import FolderIO
import SystemCalls

extension FolderCleaner {
  private static let maxUsesBytes = 1 << 30

  private var usesFile: String { "\(folder.root.path)/\(JobUses.fileName)" }

  /// Makes the entries due that this job has not used. With a TTL, what other jobs have used within it is kept too.
  package func plan(after job: JobRecord, ttlMilliseconds: Int64?) -> JobPlan {
    // A missing or damaged file says that everything was used now.
    let stored = try? WholeFile.read(usesFile, maxBytes: Self.maxUsesBytes).get()
    let earlier = stored.flatMap(JobUses.init(decoding:)) ?? JobUses()
    let now = wallMilliseconds()
    var plan = JobPlan(job, now: now, ttlMilliseconds: ttlMilliseconds, earlierUses: earlier)
    retention = folder.root.retention(by: folder.rules.settings, at: now)
    for var entry in FolderWalk(folder.root, folder.rules) where entry.protection == nil {
      references.complete(&entry, entry.membership)
      plan.add(entry)
    }
    retention.job = plan
    return plan
  }

  /// Writes the last uses into the cache. Returns a description of the error, or nil.
  package func save(_ uses: JobUses) -> String? { WholeFile.replace(usesFile, with: uses.encoded()) }
}

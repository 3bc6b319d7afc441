import ArgumentParser
import CommandSupport
import FolderCleaner
import FolderCore
import Primitives
import SystemCalls

/// A job of many steps. `--begin` starts a `JobRecorder` for each folder, and `--end` asks it what the steps have used.
extension CleanJob {
  func begin() throws {
    let deadline = monotonicMilliseconds() + (try options.timeoutMilliseconds())
    let job = JobRecorder.Job(runner: ProcessIdentity.ofRunner(), deadlineMilliseconds: deadline)
    _ = forEachFolder { root in
      // A refusal is found here, where its message has a reader.
      _ = try options.cleaner(of: root)
      let isNew = try JobRecorder.start(for: root, flags: options.flagsOfRecorder)
      try JobRecorder.add(job, for: root)
      inform(
        isNew
          ? "recording the uses of \(root) until `\(Invocation.programName) clean --end`"
          : "another job is recording the uses of \(root), so its uses count for this job too")
    }
  }

  func end() { deleteUnused(forEachFolder(outcome(in:))) }

  /// The flags of `--begin` hold, because they have decided what the entries are. Those of `--end` can only protect more.
  private func outcome(in root: String) throws -> Outcome {
    let recording = try JobRecorder.finish(for: root)
    var merged = try CleanCommand.parse([root] + recording.flags)
    let ownFlags = options.rules.flagsOfEntries
    guard ownFlags.isEmpty || ownFlags == merged.rules.flagsOfEntries else {
      throw JobWatch.Failure(
        "give \(ownFlags.joined(separator: " ")) to --begin too, because the recording depends on these flags")
    }
    merged.end = true
    merged.rules.folder.exclude += recording.excluded + options.rules.folder.exclude
    if !options.only.isEmpty { merged.only = options.only }
    merged.ttl = options.ttl ?? merged.ttl
    merged.dryRun = merged.dryRun || options.dryRun
    merged.list = options.list
    merged.json = options.json
    let ttl: Int64? = try merged.jobTTLMilliseconds()
    return Outcome(cleaner: try merged.cleaner(of: root), record: recording.record, ttlMilliseconds: ttl)
  }
}

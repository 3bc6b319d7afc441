import CacheSidecar
import HostSupport
import Logging
import NIOPosix
import Primitives
import SidecarCore

/// Follows a cache's access log. No line is lost while the file exists: the position is saved after the store has
/// everything up to it, and the hook waits for a store that does not answer.
package struct LogTailHook: Sendable {
  private let tail: LogTail
  private let mapping: HookMapping
  private let sidecar: any HookTarget
  private let threads: NIOThreadPool
  private let path: String
  private let logger: Logger
  private let failures: FailureLog
  private let waits: FailureLog

  private static let pollMilliseconds: Int64 = 250
  /// More than `LogTail` reads a rotated file.
  private static let quietPolls = 128
  private static let backoff = Backoff(firstMilliseconds: 250, longestMilliseconds: 10_000)

  /// `statePath` is the file for the position. Its folder must exist. `threads` read the log.
  package init(
    path: String, statePath: String, mapping: HookMapping, startsAtBeginning: Bool = false, sidecar: any HookTarget,
    threads: NIOThreadPool = .singleton, logger: Logger
  ) {
    tail = LogTail(path: path, statePath: statePath, startsAtBeginning: startsAtBeginning)
    self.mapping = mapping
    self.sidecar = sidecar
    self.threads = threads
    self.path = path
    self.logger = logger
    failures = FailureLog(logger, level: .error)
    waits = FailureLog(logger)
  }

  /// Determines where reading begins, so that no line written after this call is missed. Must be called before the node
  /// reports that it is ready. If the log cannot be followed yet, the node starts anyway, and `run` tries again.
  package func begin() {
    sidecar.ears.listen(mapping.cache, source: path, prefix: mapping.prefixText, kind: .log, isBehind: true)
    do { sidecar.ears.noteLog(mapping.cache, source: path, hasEverything: try tail.begin()) } catch { report(error) }
    sidecar.ears.noteLog(mapping.cache, source: path, tail.fault())
  }

  private func report(_ error: any Error) {
    failures.note("log tail: cannot follow the log", metadata: ["path": "\(path)", "error": "\(error)"])
  }

  private func reportLost(_ files: Int) {
    guard files > 0 else { return }
    logger.warning(
      """
      log tail: rotated logs were compressed or removed before they had been read to their ends; hits may be lost (delay \
      compression by one rotation)
      """, metadata: ["path": "\(path)", "files": "\(files)"])
    sidecar.metrics.countGaps(.tail, UInt64(files))
    sidecar.ears.noteLog(mapping.cache, source: path, hasEverything: false)
  }

  /// Runs until the task is cancelled.
  package func run() async {
    let poll = FilePoll([path], intervalMilliseconds: Self.pollMilliseconds, quietPolls: Self.quietPolls)
    while !Task.isCancelled {
      do {
        if let chunk = try await threads.runIfActive({ try tail.next() }) {
          poll.reset()
          reportLost(chunk.lostFiles)
          await perform(chunk)
          // If the task was cancelled in the middle, the same lines are read again next time.
          if Task.isCancelled { return }
          // With an older position, a restart only reads lines twice.
          try await threads.runIfActive { do { try tail.save(chunk) } catch { report(error) } }
        } else {
          sidecar.ears.noteLog(mapping.cache, source: path, try await threads.runIfActive { tail.fault() })
          sidecar.ears.noteLog(mapping.cache, source: path, isBehind: false)
          try await poll.pause()
        }
      } catch is CancellationError {
        return
      } catch {
        report(error)
        do { try await Task.sleep(for: .milliseconds(Self.backoff.longestMilliseconds)) } catch { return }
      }
    }
  }

  private func perform(_ chunk: LogTail.Chunk) async {
    guard let cache = sidecar.caches[mapping.cache] else {
      preconditionFailure("a log tail for the cache \(mapping.cache), which has no policy")
    }
    var log = LogBatches(mapping, sidecar: sidecar)
    log.tally.countTooLong(chunk.tooLong)
    for line in chunk.lines {
      let text = line.last == UInt8(ascii: "\r") ? line.dropLast() : line
      log.add(mapping.meaning(of: text), of: text)
    }
    for batch in log.batches { await perform(batch, in: cache) }
    sidecar.metrics.countLines(log.tally, cache: mapping.cache, hook: .tail)
    sidecar.ears.note(log.tally, mapping.cache, source: path)
    sidecar.note(log.lookups, of: mapping.cache)
  }

  /// Repeats the requests until the store has taken all of them, or the task is cancelled. Every request may be
  /// repeated.
  private func perform(_ batch: HookBatch, in cache: SidecarCache) async {
    var open = batch.requests
    var backoff = Self.backoff
    while !open.isEmpty, !Task.isCancelled {
      let results = await sidecar.perform(open, in: cache, hook: .tail)
      var failed: [(key: Bytes, request: EntryRequest)] = []
      var reason: SidecarStoreError?
      for (request, result) in zip(open, results) {
        guard case .failure(let error) = result else { continue }
        guard case .unavailable = error else {
          // This line is lost, and the others go on. At the quota they renew what is used, while the rest makes room.
          failures.note("log tail: a line was refused", metadata: ["path": "\(path)", "error": "\(error)"])
          sidecar.metrics.countLost(.tail, 1)
          continue
        }
        failed.append(request)
        reason = error
      }
      open = failed
      guard let reason else { return }
      sidecar.ears.noteLog(mapping.cache, source: path, isBehind: true)
      waits.note("log tail: the store does not accept hits", metadata: ["path": "\(path)", "error": "\(reason)"])
      do { try await Task.sleep(for: .milliseconds(backoff.nextMilliseconds())) } catch { return }
    }
  }
}

import HostSupport
import InsightCore
import Logging
import Primitives
import SidecarCore
import Synchronization

/// The two files of each cache in the data folder: the chronicle, and what `InsightRecord` has. A file that cannot be
/// used costs this memory and nothing else. Its calls wait for the disk.
final class InsightFiles: Sendable {
  private struct Files {
    var chronicle: ChronicleFile?
    /// Nil if the file is of a later version. It stays as it is.
    var recordPath: String?
    /// The book's count of news when it was last saved.
    var savedNews: UInt64 = 0
    var savedAt: Int64 = 0
    /// The journal's epoch and number up to which the last run had included evictions.
    var included: (epoch: UInt32, sequence: UInt64)?
    /// What each subscriber had acknowledged when it was last written.
    var acknowledged: [String: UInt64] = [:]
    var hasFailed = false
  }

  /// Without news, only the observed time has changed.
  private static let idleSaveMilliseconds: Int64 = 3_600_000

  private let context: SidecarContext
  private let logger: Logger
  /// Held while blocks are written, so that an older state of a block cannot replace a newer one.
  private let files = Mutex<[String: Files]>([:])
  private let roster: SubscriberRoster
  private let folder: String?

  init(context: SidecarContext, roster: SubscriberRoster, folder: String?, logger: Logger) {
    self.context = context
    self.roster = roster
    self.folder = folder
    self.logger = logger
  }

  /// Runs calls of this class off Swift's pool. Without a folder, as in the simulator, they wait for nothing.
  func work<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
    folder == nil ? body() : await BlockingThreads.run(body)
  }

  // MARK: Start

  /// Does nothing without a folder, if the policy wants no memory, or if the files are open.
  func open(_ cache: SidecarCache) {
    let (name, insight) = (cache.name, cache.insight)
    guard let folder, cache.startPolicy.chronicleMilliseconds > 0,
      files.withLock({ $0[name] == nil })
    else { return }
    let path = "\(folder)/insight-\(name).state"
    var own = Files(recordPath: path)
    do {
      if let record = try read(path, name) {
        own.included = (record.epoch, record.sequence)
        insight.update { $0.restore(record, at: $1) }
      }
    } catch {
      own.recordPath = nil
    }
    do throws(ChronicleFile.Failure) {
      let file = try ChronicleFile(path: "\(folder)/chronicle-\(name).ring")
      let known = insight.update { book, _ in book.record.chronicleNumber }
      file.read(from: known, through: file.lastNumber) { block in insight.update { $0.recall(block, at: $1) } }
      insight.update { book, _ in
        book.pages = ChroniclePages(nextNumber: file.lastNumber + 1, epoch: 0, ringCount: file.ringCount)
      }
      own.chronicle = file
    } catch {
      logger.warning(
        "the history of a cache's entries, which `leasehold why` shows, cannot be saved",
        metadata: ["cache": "\(name)", "reason": "\(error.description)"])
    }
    let opened = own
    files.withLock { $0[name] = opened }
  }

  /// Nil if there is no such file, or if it is damaged. Throws if a later version has written it.
  private func read(_ path: String, _ cache: String) throws(DecodingFailure) -> InsightRecord? {
    switch WholeFile.read(path, maxBytes: InsightRecord.maxBytes) {
    case .failure(let failure):
      if !failure.isAbsent { refuse(path, cache, failure.reason) }
      return nil
    case .success(let bytes):
      do throws(DecodingFailure) { return try InsightRecord(decoding: bytes) } catch {
        refuse(path, cache, "\(error)")
        if case .unknownVersion = error { throw error }
        return nil
      }
    }
  }

  private func refuse(_ path: String, _ cache: String, _ reason: String) {
    logger.warning(
      "a cache's saved statistics cannot be read: they start again from zero",
      metadata: ["cache": "\(cache)", "file": "\(path)", "reason": "\(reason)"])
  }

  /// The last number of this journal that the earlier run had included.
  func position(in epoch: UInt32) -> UInt64? {
    files.withLock { $0.values.compactMap(\.included).filter { $0.epoch == epoch }.map(\.sequence).min() }
  }

  // MARK: Writing

  /// Writes new records of the chronicles. Does nothing without any.
  func flush() {
    files.withLock { files in
      for (cache, own) in files {
        guard let file = own.chronicle, let insight = context.caches[cache]?.insight else { continue }
        let blocks = insight.update { book, _ in book.pages?.takeChanged() ?? [] }
        if let reason = file.write(blocks) { complain(cache, reason, &files) }
      }
    }
  }

  private func complain(_ cache: String, _ reason: String, _ files: inout [String: Files]) {
    guard files[cache]?.hasFailed == false else { return }
    files[cache]?.hasFailed = true
    logger.warning(
      "a cache's statistics cannot be saved: they will be lost at a restart",
      metadata: ["cache": "\(cache)", "reason": "\(reason)"])
  }

  /// Saves the records that have news, and all of them at the end.
  func save(at position: (epoch: UInt32, sequence: UInt64), isLast: Bool) {
    let now = context.clock.monotonicMilliseconds()
    files.withLock { files in
      for (cache, own) in files {
        guard let insight = context.caches[cache]?.insight else { continue }
        let (record, news, last) = insight.update { book, _ in
          (book.record, book.newsCount, (book.pages?.nextNumber ?? 1) - 1)
        }
        guard isLast || news != own.savedNews || now - own.savedAt >= Self.idleSaveMilliseconds else { continue }
        var saved = record
        (saved.epoch, saved.sequence) = position
        saved.chronicleNumber = last
        if let path = own.recordPath, let reason = WholeFile.replace(path, with: saved.encoded()) {
          complain(cache, reason, &files)
        }
        files[cache]?.savedNews = news
        files[cache]?.savedAt = now
      }
    }
  }

  /// Writes down how far each subscriber has come, so that the story of an entry can tell who has acknowledged its end.
  func noteAcknowledgements(epoch: UInt32) {
    let directory = roster.directory
    files.withLock { files in
      for (cache, own) in files where own.chronicle != nil {
        guard let insight = context.caches[cache]?.insight else { continue }
        for (name, record) in directory.records where record.scope.includes(cache) && record.epoch == epoch {
          let through = record.cursor.floor
          guard through > 0, files[cache]?.acknowledged[name] != through else { continue }
          files[cache]?.acknowledged[name] = through
          insight.update { book, now in
            book.pages?.epoch = epoch
            book.pages?.append(
              ChronicleRecord(0, at: UInt32(clamping: now.wall / 1_000), .acknowledged(name, through: through)))
          }
        }
      }
    }
  }

  // MARK: Reading

  /// Writes what is new, and gives the number of the newest block and the times that the cache remembers.
  private func chronicle(of cache: String) -> (file: ChronicleFile, last: UInt64, seconds: ClosedRange<UInt32>)? {
    flush()
    guard let file = files.withLock({ $0[cache]?.chronicle }), let insight = context.caches[cache]?.insight else {
      return nil
    }
    return insight.update { book, now in
      let oldest = UInt32(clamping: (now.wall - book.rules.policy.chronicleMilliseconds) / 1_000)
      return (file, (book.pages?.nextNumber ?? 1) - 1, oldest...UInt32(clamping: now.wall / 1_000))
    }
  }

  func gone(_ query: GonePage.Query, in cache: String) -> GonePage? {
    guard let (file, last, seconds) = chronicle(of: cache) else { return nil }
    var page = GonePage(query, oldestSeconds: seconds.lowerBound, nowSeconds: seconds.upperBound)
    file.readBack(from: last) { page.add($0) }
    return page
  }

  func search(_ key: Bytes, in cache: String, epoch: UInt32) -> ChronicleSearch? {
    noteAcknowledgements(epoch: epoch)
    guard let (file, last, seconds) = chronicle(of: cache) else { return nil }
    var search = ChronicleSearch(key, oldestSeconds: seconds.lowerBound)
    file.read(through: last) { search.add($0) }
    for (name, record) in roster.directory.records { search.noteStart(record.start, of: name) }
    return search
  }

  func firstRemembered(among keys: [Bytes], in cache: String) -> Bytes? {
    guard let (file, last, _) = chronicle(of: cache) else { return nil }
    var unseen = Set(keys.map(KeyMark.stableHash))
    file.read(through: last) { block in
      // swift-format-ignore: ReplaceForEachWithForLoop
      block.forEach { unseen.remove($0.hash) }
    }
    return keys.first { !unseen.contains(KeyMark.stableHash($0)) }
  }
}

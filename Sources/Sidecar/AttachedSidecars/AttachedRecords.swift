import AttachmentCore
import CacheSidecar
import HostSupport
import Keyspace
import Logging
import Primitives
import SidecarCore

/// Writes the records of hearing of one attached sidecar, as `AttachedHearing` decides.
actor AttachedRecords {
  private struct Stored {
    var record: HearingRecord?
    var revision: Int64
  }

  private let hello: Uplink.Hello
  private let context: SidecarContext
  private let logger: Logger
  /// By cache, as this session has last read or written them.
  private var stored: [String: Stored] = [:]
  /// The caches for which this session has accounted for `Hello.hasMissedUses`.
  private var settled: Set<String> = []
  private var isWriting = false

  init(_ hello: Uplink.Hello, _ context: SidecarContext, logger: Logger) {
    self.hello = hello
    self.context = context
    self.logger = logger
  }

  /// A beat that comes while the store is busy with the last one is skipped.
  func take(_ caches: [Uplink.CacheNews]) async {
    guard !isWriting else { return }
    isWriting = true
    defer { isWriting = false }
    for news in caches {
      guard let cache = context.caches[news.cache] else { continue }
      do throws(SidecarStoreError) { try await take(news, cache.policy) } catch {
        // The next beat tries again. Meanwhile the record gets old, which keeps the entries.
        stored[news.cache] = nil
        logger.debug(
          "cannot store whether uses of the cache are being reported",
          metadata: ["sidecar": "\(hello.name)", "error": "\(error)"])
      }
    }
  }

  private func take(_ news: Uplink.CacheNews, _ policy: CachePolicy) async throws(SidecarStoreError) {
    let key = context.layout.hearing(of: news.cache, by: AttachedHearing.hearer(hello.name))
    let known = if let known = stored[news.cache] { known } else { try await read(key) }
    stored[news.cache] = known
    var write = Transition(comparisons: [.isAt(key, revision: known.revision)])
    var written: HearingRecord?
    if hello.isTemporary {
      guard known.record != nil else { return }
      write.operations = [.delete(DeleteRequest(.single(key)))]
    } else {
      guard news.isInUse || known.record != nil else { return }
      let hasMissedUses = hello.hasMissedUses && !settled.contains(news.cache)
      let change = AttachedHearing.change(
        of: known.record, isDeaf: news.isDeaf, hasMissedUses: hasMissedUses, policy, at: try await context.now())
      guard let change else { return }
      written = change.record
      write.operations = [.put(PutRequest(key, change.record.encoded()))]
      if let gap = change.gap { try await add(gap, of: news.cache, to: &write) }
      if change.isNews {
        write.operations.append(.put(PutRequest(context.layout.hearingNews(of: news.cache), Bytes())))
      }
    }
    let revision = try await context.store.commit([write])[0].revision
    stored[news.cache] = revision.map { Stored(record: written, revision: written == nil ? 0 : $0) }
    if revision != nil { settled.insert(news.cache) }
  }

  private func read(_ key: Bytes) async throws(SidecarStoreError) -> Stored {
    guard let found = try await context.store.get([key])[0] else { return Stored(record: nil, revision: 0) }
    do { return Stored(record: try HearingRecord(decoding: found.value), revision: found.modRevision) } catch {
      throw .refused("the stored status of use reporting \(key) cannot be read: \(error)")
    }
  }

  private func add(_ gap: HearingHistory.Span, of cache: String, to write: inout Transition)
    async throws(SidecarStoreError)
  {
    let key = context.layout.hearingHistory(of: cache)
    let found = try await context.store.get([key])[0]
    var history = HearingHistory()
    if let found {
      do { history = try HearingHistory(decoding: found.value) } catch {
        throw .refused("the stored history of use reporting \(key) cannot be read: \(error)")
      }
    }
    history.add(gap: gap)
    write.comparisons.append(.isAt(key, revision: found?.modRevision ?? 0))
    write.operations.append(.put(PutRequest(key, history.encoded())))
  }
}

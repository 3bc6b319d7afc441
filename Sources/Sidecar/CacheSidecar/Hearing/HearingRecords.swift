import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// The name under which a sidecar records its hearing. It stays the same after a restart, and no other sidecar uses it.
package struct Hearer: Sendable, ExpressibleByStringLiteral {
  var name: String
  /// Names with this beginning were this sidecar's on other hosts.
  var formerPrefix: String?

  package init(stringLiteral name: String) { self.name = name }

  /// - Parameter isUnique: no sidecar on another host has the same `name`, as with the members of a cluster. A container
  ///   that is created again then remains the same sidecar.
  package init(name: String, host: String, isUnique: Bool) {
    self.name = "\(name)@\(host)"
    formerPrefix = isUnique ? "\(name)@" : nil
  }
}

/// Reads and writes the keys that say how a cache is heard: the records of all sidecars, and the history.
final class HearingRecords: Sendable {
  struct Reading {
    var hearing = CacheHearing([:])
    /// Nil until a sidecar has written one.
    var history: HearingHistory?
    var revision: Int64
    fileprivate var at: Int64
    /// The revisions of single keys; 0 for one that is absent.
    fileprivate var ownRevision: Int64 = 0
    fileprivate var newsRevision: Int64 = 0
    fileprivate var historyRevision: Int64 = 0
    /// This sidecar's records under former names.
    fileprivate var formerKeys: [Bytes] = []
  }

  private let context: SidecarContext
  private let hearer: Hearer
  private let readings = Mutex<[String: Reading]>([:])

  init(context: SidecarContext, hearer: Hearer) {
    self.context = context
    self.hearer = hearer
  }

  func read(_ cache: String, maxAgeMilliseconds: Int64) async throws(SidecarStoreError) -> Reading {
    let now = context.clock.monotonicMilliseconds()
    let known = readings.withLock { $0[cache] }
    if let known, known.at > now - maxAgeMilliseconds { return known }
    let prefix = context.layout.hearing(of: cache)
    let found = try await context.store.all(.prefix(prefix), keysOnly: false)
    var reading = Reading(revision: found.revision, at: now)
    for stored in found.records {
      try take(stored, String(decoding: stored.key.array[prefix.count...], as: UTF8.self), &reading)
    }
    // Each change of the history is news.
    if let known, known.newsRevision == reading.newsRevision {
      (reading.history, reading.historyRevision) = (known.history, known.historyRevision)
    } else if let stored = try await context.store.get([context.layout.hearingHistory(of: cache)])[0] {
      do { reading.history = try HearingHistory(decoding: stored.value) } catch {
        throw .refused("the stored history of use reporting \(stored.key) cannot be read: \(error)")
      }
      reading.historyRevision = stored.modRevision
    }
    let read = reading
    readings.withLock { if $0[cache]?.revision ?? 0 <= read.revision { $0[cache] = read } }
    return reading
  }

  private func take(_ stored: KeyRecord, _ sidecar: String, _ reading: inout Reading) throws(SidecarStoreError) {
    if sidecar.isEmpty { return reading.newsRevision = stored.modRevision }
    let record: HearingRecord
    do { record = try HearingRecord(decoding: stored.value) } catch {
      throw .refused("the stored status of use reporting \(stored.key) cannot be read: \(error)")
    }
    if sidecar == hearer.name {
      reading.ownRevision = stored.modRevision
    } else if let former = hearer.formerPrefix, sidecar.hasPrefix(former) {
      reading.formerKeys.append(stored.key)
    } else {
      return reading.hearing.records[sidecar] = record
    }
    if reading.hearing.records[hearer.name]?.aliveAtMilliseconds ?? .min < record.aliveAtMilliseconds {
      reading.hearing.records[hearer.name] = record
    }
  }

  /// Returns false if one of the keys has changed since it was read. That also keeps a write whose answer was lost from
  /// replacing a later one.
  /// - Parameter isNews: evictions that were decided before this write must fail.
  func write(
    _ record: HearingRecord, history: HearingHistory?, isNews: Bool, _ cache: String, over reading: Reading
  ) async throws(SidecarStoreError) -> Bool {
    let layout = context.layout
    let key = layout.hearing(of: cache, by: hearer.name)
    var put = Transition(
      comparisons: [.isAt(key, revision: reading.ownRevision)], operations: [.put(PutRequest(key, record.encoded()))])
    put.operations += reading.formerKeys.prefix(Limits.maxStoreOperations / 2).map {
      .delete(DeleteRequest(.single($0)))
    }
    if let history {
      put.comparisons.append(.isAt(layout.hearingHistory(of: cache), revision: reading.historyRevision))
      put.operations.append(.put(PutRequest(layout.hearingHistory(of: cache), history.encoded())))
    }
    if isNews || history != nil { put.operations.append(.put(PutRequest(layout.hearingNews(of: cache), Bytes()))) }
    // The last reading is out of date, whether the write succeeds or not.
    defer { readings.withLock { $0[cache]?.at = .min } }
    return try await context.store.commit([put])[0].revision != nil
  }
}

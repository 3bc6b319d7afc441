import Primitives
import Synchronization

/// Published batches that one event loop has not processed yet. The size is limited: if the loop cannot keep up, the
/// waiting batches are dropped, and the watches read history from the first missing revision on.
final class WatchInbox: Sendable {
  struct Mail {
    var batches: [PublishedBatch] = []
    /// First missing revision: everything from here up to the batches was dropped.
    var gapStart: Int64?
    /// The latest compaction since the last `take`.
    var compactRevision: Int64?
  }

  private struct Contents {
    var mail = Mail()
    var bytes = 0
    /// Some watches are up to date and need the events. Otherwise nothing is stored.
    var isListening = false
    var isWakeScheduled = false
  }

  private let contents = Mutex(Contents())
  private let counters: WatchCounters

  init(counters: WatchCounters) { self.counters = counters }

  /// From now on, stores everything that is published. Call it with the applied state's lock held, so that no later
  /// event is missed.
  func listen() { contents.withLock { $0.isListening = true } }

  /// Stops storing events, because no watch is up to date any more.
  func stopListening() {
    contents.withLock { contents in
      contents.isListening = false
      drop(&contents)
      contents.mail = Mail()
      contents.isWakeScheduled = false
    }
  }

  /// Something has arrived since the last `take`, possibly only a compaction.
  var hasMail: Bool { contents.withLock { $0.isWakeScheduled } }

  /// No events are waiting or missing.
  var isEmpty: Bool { contents.withLock { $0.mail.batches.isEmpty && $0.mail.gapStart == nil } }

  /// Returns true if the owner has to be woken. Call it, and `postGap`, with the applied state's lock held.
  func post(_ batch: PublishedBatch, compactRevision: Int64?) -> Bool {
    contents.withLock { contents in
      guard contents.isListening else { return false }
      if let compactRevision { contents.mail.compactRevision = compactRevision }
      if let first = batch.events.first {
        let isFull = contents.bytes > 0 && contents.bytes + batch.bytes > Limits.maxWatchInboxBytes
        if isFull || contents.mail.gapStart != nil {
          let start = contents.mail.batches.first?.events.first?.record.modRevision ?? first.record.modRevision
          contents.mail.gapStart = min(contents.mail.gapStart ?? .max, start)
          drop(&contents)
        } else {
          contents.mail.batches.append(batch)
          contents.bytes += batch.bytes
          counters.pending(batch.events.count)
        }
      }
      return shouldWake(&contents)
    }
  }

  func postGap(from revision: Int64) -> Bool {
    contents.withLock { contents in
      guard contents.isListening else { return false }
      let start = contents.mail.batches.first?.events.first?.record.modRevision ?? revision
      contents.mail.gapStart = min(contents.mail.gapStart ?? .max, start)
      drop(&contents)
      return shouldWake(&contents)
    }
  }

  func take() -> Mail {
    contents.withLock { contents in
      let mail = contents.mail
      contents.mail = Mail()
      contents.bytes = 0
      contents.isWakeScheduled = false
      return mail
    }
  }

  private func shouldWake(_ contents: inout Contents) -> Bool {
    defer { contents.isWakeScheduled = true }
    return !contents.isWakeScheduled
  }

  private func drop(_ contents: inout Contents) {
    counters.pending(-contents.mail.batches.reduce(0) { $0 + $1.events.count })
    contents.mail.batches = []
    contents.bytes = 0
  }
}

/// Counts of watches and their events, read by a scrape.
package final class WatchCounters: Sendable {
  private let slowWatches = Atomic<Int>(0)
  private let toldEvents = Atomic<Int>(0)
  private let pendingEvents = Atomic<Int>(0)

  package init() {}

  /// Watches that read history: new ones with a start in the past, and those whose client does not keep up.
  package var slow: Int { slowWatches.load(ordering: .relaxed) }
  /// Events handed to watches, counted once for each watch.
  package var told: Int { toldEvents.load(ordering: .relaxed) }
  /// Applied events that wait for an event loop to look at them.
  package var pending: Int { pendingEvents.load(ordering: .relaxed) }

  func slow(_ change: Int) { slowWatches.wrappingAdd(change, ordering: .relaxed) }
  func told(_ count: Int) { toldEvents.wrappingAdd(count, ordering: .relaxed) }
  func pending(_ change: Int) { pendingEvents.wrappingAdd(change, ordering: .relaxed) }
}

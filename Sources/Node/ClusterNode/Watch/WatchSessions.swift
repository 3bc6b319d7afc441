import Keyspace
import NIOCore
import Primitives

/// One stream of watches, served by its event loop's hub.
final class NodeWatchSession: WatchSession {
  let sink: any WatchSink
  let sharesBudget: Bool
  /// Number of this session's watches that read history. The hub maintains it.
  var behindCount = 0
  /// The revision that must be reached before progress is reported.
  var progressTarget: Int64 = 0

  private let hub: WatchHub
  /// The sessions keep the state alive, because the hub does not.
  private let applied: AppliedState
  private var watches: [Int64: HubWatch] = [:]
  private var isClosed = false

  init(eventLoop: any EventLoop, applied: AppliedState, sink: any WatchSink) {
    self.applied = applied
    self.sink = sink
    sharesBudget = sink.sharesBacklogBudget
    hub = applied.withLock { contents in contents.watches.hub(on: eventLoop, applied) }
    hub.open(self)
  }

  // MARK: Requests from the stream

  func create(_ request: WatchRequest) -> Int64 {
    guard !isClosed, let (watch, revision) = hub.add(request, of: self) else { return 0 }
    watches[request.id] = watch
    return revision
  }

  func cancel(_ id: Int64) {
    guard let watch = watches.removeValue(forKey: id) else { return }
    hub.remove(watch)
    hub.answerProgress()
    hub.restIfIdle()
  }

  func requestProgress() {
    if !isClosed { hub.requestProgress(self) }
  }

  func toldThrough(_ id: Int64) -> Int64? {
    guard let watch = watches[id], !watch.isBehind else { return nil }
    _ = hub.synchronize()
    return max(hub.position, min(watch.next - 1, progressTarget))
  }

  func resume() { hub.hasDrained(self) }

  func close() {
    guard !isClosed else { return }
    isClosed = true
    for watch in watches.values { hub.remove(watch) }
    watches = [:]
    hub.close(self)
  }

  // MARK: Calls from the hub

  /// Whether the client has taken enough of the sent data to receive more.
  var hasRoom: Bool {
    sink.pendingBytes <= (sharesBudget ? hub.sharedBacklogBytes : Limits.maxWatchStreamBacklogBytes)
  }

  func awaitRoom() { sink.notifyWhenDrained() }

  func tell(_ watch: HubWatch, _ events: WatchedEvents) { sink.tell(watch: watch.request.id, events) }

  func announceCompaction(at revision: Int64) { sink.compactionBegan(at: revision) }

  func end(_ watch: HubWatch, compactRevision: Int64, revision: Int64) {
    watches[watch.request.id] = nil
    hub.remove(watch)
    sink.compacted(watch: watch.request.id, compactRevision: compactRevision, revision: revision)
  }
}

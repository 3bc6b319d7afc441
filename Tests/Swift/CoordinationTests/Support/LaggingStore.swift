import EtcdAPI
import EtcdClient
import Foundation
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Wire

/// A store in this process that answers reads at once, but whose watches fail until it has been read twice. So a
/// client's copy from its first read stays outdated until the store is read again.
final class LaggingStore: Sendable {
  private struct State {
    /// Newest first.
    var keys: [EtcdKeyValue] = []
    var reads = 0
  }

  private let state = Mutex(State())

  func put(_ key: String, _ value: String) {
    state.withLock { state in
      var written = EtcdKeyValue()
      written.key = Data(key.utf8)
      written.value = Data(value.utf8)
      written.modRevision = Int64(state.keys.count) + 2
      written.createRevision = written.modRevision
      state.keys.insert(written, at: 0)
    }
  }

  func withClient(_ body: (EtcdClient) async throws -> Void) async throws {
    var registry = GRPCRegistry()
    registry.unary("/etcdserverpb.KV/Range") { _, call in call.reply(self.read().wireBuffer) }
    registry.register("/etcdserverpb.Watch/Watch") { call in InterruptedWatch(call, self) }
    let folder = TemporaryDirectory()
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
    try await server.listenUnix(path: folder.file("s"), services: WireServices(grpc: registry))
    try await EtcdClient.withClient(try testConfiguration(["unix:" + folder.file("s")]), body)
    await server.stop(grace: .zero)
  }

  /// Returns all keys, whatever the request asks for.
  private func read() -> EtcdRangeResponse {
    state.withLock { state in
      state.reads += 1
      var response = EtcdRangeResponse()
      response.header.revision = state.keys.first?.modRevision ?? 1
      response.kvs = state.keys
      response.count = Int64(state.keys.count)
      return response
    }
  }

  /// Changes from `revision` on, oldest first; nil while watches fail.
  fileprivate func changes(from revision: Int64) -> [EtcdKeyValue]? {
    state.withLock { state -> [EtcdKeyValue]? in
      guard state.reads >= 2 else { return nil }
      return state.keys.filter { $0.modRevision >= revision }.reversed()
    }
  }
}

private final class InterruptedWatch: GRPCHandler {
  private let call: any GRPCCall
  private let store: LaggingStore
  private var lastID: Int64 = 0

  init(_ call: any GRPCCall, _ store: LaggingStore) {
    self.call = call
    self.store = store
  }

  func receive(_ message: ByteBuffer) {
    guard let request = try? EtcdWatchRequest(wire: message), case .createRequest(let create) = request.requestUnion
    else { return }
    guard let changes = store.changes(from: create.startRevision) else {
      return call.finish(GRPCStatus(.unavailable, "interrupted"))
    }
    var response = EtcdWatchResponse()
    lastID += 1
    response.watchID = lastID
    response.created = true
    call.send(response.wireBuffer)
    response.created = false
    for change in changes {
      var event = EtcdEvent()
      event.kv = change
      response.events = [event]
      call.send(response.wireBuffer)
    }
  }
  func halfClosed() { call.finish(.ok) }
  func cancelled() {}
}

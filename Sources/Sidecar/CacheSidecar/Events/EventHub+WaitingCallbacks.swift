import DeliveryCore
import Keyspace
import Primitives

/// See `WaitingCallbacks`.
extension EventHub {
  /// By name.
  package func waitingCallbacks(of cache: String) -> [String: CallbackReport] {
    let reports = waitingCallbacks.withLock { $0.reports(of: cache, at: context.clock.monotonicMilliseconds()) }
    return reports.filter { !hasSubscribed($0.key) }
  }

  /// Takes requests under the name of a callback that has not subscribed. Returns false for all others, which need a subscriber.
  /// Such a callback gets `nosub` for its own report, and subscribes when that ends. Its server may already report its disk.
  package func takeFromWaitingCallback(
    _ ops: [SubscriberOp], name: String, at sidecar: String?
  ) async throws(OpFailure) -> Bool {
    guard SubscriberRole(name).callback?.isForEngine == false, !hasSubscribed(name, at: sidecar) else { return false }
    let now = context.clock.monotonicMilliseconds()
    if ops.count == 1, case .callback(let report) = ops[0] {
      waitingCallbacks.withLock { $0.note(report, of: name, at: now) }
      try await asking { () async throws(SidecarStoreError) in try await self.mark(name) }
      throw OpFailure(.nosub, "there is no subscriber \(name)")
    }
    let areDiskReports = !ops.isEmpty && ops.allSatisfy { if case .report = $0 { true } else { false } }
    return areDiskReports && waitingCallbacks.withLock { $0.contains(name, at: now) }
  }

  /// Removes the mark of a callback whose setting has gone.
  package func unmark(_ name: String) async throws(OpFailure) {
    guard let callback = SubscriberRole(name).callback, directory.markedCallbacks.contains(callback) else { return }
    let key: Bytes = context.layout.nameExpiry(CallbackMark.prefix + name)
    try await asking { () async throws(SidecarStoreError) in
      _ = try await self.context.store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
      try await self.roster.readCallbackMarks()
    }
    roster.changes.ring()
  }

  /// Makes or confirms the callback's `CallbackMark`, unless another callback of its cache has subscribed.
  private func mark(_ name: String) async throws(SidecarStoreError) {
    guard let callback = SubscriberRole(name).callback, let cache = callback.cache, context.caches[cache] != nil else {
      return
    }
    let known: SubscriberDirectory = directory
    let isNew: Bool = !known.markedCallbacks.contains(callback)
    let hasRoom: Bool = !isNew || known.markedCallbacks.count < Self.maxSubscribers
    guard hasRoom, !known.hasCallback(in: cache) else { return }
    let time: Int64 = Int64(CallbackMark.lifetime / .milliseconds(1))
    try await expiringNames.note(CallbackMark.prefix + name, expiresAfter: time, isNew: isNew)
    guard isNew else { return }
    // No sidecar settles an eviction before it has seen the new roster.
    _ = try await context.store.commit([Transition(operations: [.put(PutRequest(context.layout.roster, Bytes()))])])
    try await roster.readCallbackMarks()
  }

  private func hasSubscribed(_ name: String, at sidecar: String? = nil) -> Bool {
    let records = directory.records
    return records[name] != nil || records[roster.localName(name, at: sidecar)] != nil
  }
}

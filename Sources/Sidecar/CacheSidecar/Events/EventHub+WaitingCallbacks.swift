import DeliveryCore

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
  ) throws(OpFailure) -> Bool {
    guard CallbackName(name)?.isForEngine == false, !hasSubscribed(name, at: sidecar) else { return false }
    let now = context.clock.monotonicMilliseconds()
    if ops.count == 1, case .callback(let report) = ops[0] {
      waitingCallbacks.withLock { $0.note(report, of: name, at: now) }
      throw OpFailure(.nosub, "there is no subscriber \(name)")
    }
    let areDiskReports = !ops.isEmpty && ops.allSatisfy { if case .report = $0 { true } else { false } }
    return areDiskReports && waitingCallbacks.withLock { $0.contains(name, at: now) }
  }

  private func hasSubscribed(_ name: String, at sidecar: String? = nil) -> Bool {
    let records = directory.records
    return records[name] != nil || records[roster.localName(name, at: sidecar)] != nil
  }
}

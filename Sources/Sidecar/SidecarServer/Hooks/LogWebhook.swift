import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import Synchronization
import Wire

/// Serves `POST /v1/caches/{cache}/log`: lines of a cache's access log, as MinIO's audit webhook or a log shipper sends
/// them. The answer comes after the store has them, so a sender that tries again loses nothing.
package final class LogWebhook: Sendable {
  private struct Target {
    var mapping: HookMapping
    /// The hook counts for a cache's hearing from its first line on, because most caches never use it.
    var isListening = false
  }

  /// Returns the keys that a caller with a role must not evict: see `PinCheck`.
  typealias FindProtected = @Sendable ([Bytes]) async throws(SidecarStoreError) -> Set<Bytes>

  static let source = "the webhook"

  private let sidecar: any HookTarget
  private let targets = Mutex<[String: Target]>([:])

  package init(_ sidecar: any HookTarget) { self.sidecar = sidecar }

  /// Sets how the lines of these caches are read. Other caches keep their settings.
  package func use(_ mappings: [HookMapping]) {
    targets.withLock { targets in
      for mapping in mappings where targets[mapping.cache]?.mapping != mapping {
        targets[mapping.cache] = Target(mapping: mapping)
        sidecar.ears.unlisten(mapping.cache, source: Self.source)
      }
    }
  }

  func take(
    _ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder, protected: @escaping FindProtected
  ) {
    let body = request.body
    let right = EvictionRight(of: request.role)
    responder.answerFromStore { () async throws(SidecarStoreError) in
      try await self.take(Array(body.readableBytesView), of: cache, by: right, protected)
    }
  }

  private func take(
    _ body: [UInt8], of cache: SidecarCache, by right: EvictionRight, _ protected: FindProtected
  ) async throws(SidecarStoreError) -> HTTPResponse {
    guard let mapping = targets.withLock({ $0[cache.name]?.mapping }) else {
      return .storeProblem(.unavailable("the cache is being set up"))
    }
    var log = LogBatches(mapping, sidecar: sidecar)
    for line in body.split(whereSeparator: { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }) {
      // MinIO tests a webhook with an empty object.
      if !line.elementsEqual("{}".utf8) { log.add(mapping.meaningUnlessRemark(of: line), of: line) }
    }
    for batch in log.batches {
      var requests = batch.requests
      // Each key occurs once in a batch.
      let evicted = requests.filter { $0.request == .evict }.map(\.key)
      let spared = try await right.spared(among: evicted, protected: protected)
      requests.removeAll { spared.contains($0.key) }
      for case .failure(let error) in await sidecar.perform(requests, in: cache, hook: .tail) {
        // The sender would repeat a refused line for ever, and hold up the hits after it.
        if case .unavailable = error { return .storeProblem(error) }
        sidecar.metrics.countLost(.tail, 1)
      }
    }
    note(log.tally, mapping)
    sidecar.note(log.lookups, of: cache.name)
    return .json(
      "{\"reports\":\(log.tally.heard),\"outside\":\(log.tally.outside),\"unreadable\":\(log.tally.unreadable)}\n".utf8)
  }

  private func note(_ tally: LineTally, _ mapping: HookMapping) {
    guard tally.total > 0 else { return }
    sidecar.metrics.countLines(tally, cache: mapping.cache, hook: .tail)
    targets.withLock { targets in
      guard let target = targets[mapping.cache], target.mapping == mapping else { return }
      if !target.isListening {
        sidecar.ears.listen(mapping.cache, source: Self.source, prefix: mapping.prefixText)
        targets[mapping.cache]?.isListening = true
      }
      sidecar.ears.note(tally, mapping.cache, source: Self.source)
    }
  }
}

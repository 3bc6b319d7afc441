import CacheSidecar
import InsightCore
import Primitives
import TextFormats
import Wire

/// Serves `GET /v1/deliveries`: what each subscriber owes, and the last evictions of all caches or of one.
struct DeliveriesAPI: Sendable {
  let sidecar: Sidecar
  let answers = SharedAnswers<HTTPResponse>()

  private static let validity = Duration.seconds(2)

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", "/v1/deliveries") { request, responder in
      let only = request.parameter("cache")
      if let only, sidecar.caches[only] == nil {
        return responder.respond(.problem(404, "no cache is called \"\(only)\"", field: "cache"))
      }
      responder.answer {
        await answers.response("deliveries \(only ?? "")", validFor: Self.validity) { await answer(only) }
      }
    }
  }

  private func answer(_ only: String?) async -> HTTPResponse {
    do throws(SidecarStoreError) { return .json(encoded(try await sidecar.hub.debts(), only)) } catch {
      return .storeProblem(error)
    }
  }

  private func encoded(_ debts: [SubscriberDebt], _ only: String?) -> [UInt8] {
    let now = sidecar.context.clock.wallMilliseconds()
    var writer = JSONWriter(reserving: 16_384)
    writer.object { writer in
      writer.member("time", timestamp: now)
      writer.member("head", sidecar.journal.head)
      writer.array("subscribers") { writer in
        for debt in debts { writer.object { Self.encode(debt, at: now, into: &$0) } }
      }
      writer.array("evictions") { writer in
        for (cache, item) in recentEvictions(only) { writer.object { Self.encode(item, of: cache, into: &$0) } }
      }
    }
    writer.endLine()
    return writer.bytes
  }

  /// The newest of all caches, or `only` of this one, the latest first.
  private func recentEvictions(_ only: String?) -> [(cache: String, item: RecentEvictions.Item)] {
    let all = sidecar.caches.values.filter { only == nil || $0.name == only }.flatMap { cache in
      cache.insight.update { book, _ in book.record.evictions.items }.map { (cache: cache.name, item: $0) }
    }
    return Array(
      all.sorted { ($0.item.at, $0.item.sequence) > ($1.item.at, $1.item.sequence) }.prefix(RecentEvictions.capacity))
  }

  private static func encode(_ debt: SubscriberDebt, at now: Int64, into writer: inout JSONWriter) {
    let statistics = debt.statistics
    writer.member("name", statistics.name)
    writer.member("connected", statistics.isConnected)
    writer.member("paused", statistics.isPaused)
    writer.member("lag", statistics.lag)
    writer.member("waiting", debt.backlog.evictions)
    writer.member("waiting_events", debt.backlog.cancels + debt.backlog.others)
    writer.member("complete", debt.backlog.isWhole)
    writer.member("unacked", statistics.unacknowledged)
    writer.member("parked", statistics.parked)
    writer.member("redelivered", statistics.redelivered)
    if let oldest = debt.oldest { writer.object("oldest") { encode(oldest, at: now, into: &$0) } }
    writer.array("parked_events") { writer in
      for event in debt.parked {
        writer.object { writer in
          encode(event, at: now, into: &writer)
          guard let parking = event.parking else { return }
          writer.member("tries", parking.tries)
          writer.member("why", parking.why.map { $0.isEmpty ? "given up" : $0 } ?? "too many tries")
        }
      }
    }
  }

  private static func encode(_ event: OwedEvent, at now: Int64, into writer: inout JSONWriter) {
    writer.member("seq", event.sequence)
    writer.member("cache", event.entry.cache)
    writer.key(event.entry.key)
    guard let decidedAt = event.decidedAt else { return }
    writer.member("time", timestamp: decidedAt)
    writer.member("age", secondsOfMilliseconds: max(0, now - decidedAt))
  }

  private static func encode(_ item: RecentEvictions.Item, of cache: String, into writer: inout JSONWriter) {
    writer.member("seq", item.sequence)
    writer.member("cache", cache)
    writer.key(item.key)
    writer.member("time", timestamp: item.at)
    writer.member("why", item.reason.label)
    writer.member("size", item.sizeBytes)
    writer.member("idle", secondsOfMilliseconds: item.idleMilliseconds)
    writer.member("gen", item.generation)
    if item.isCancelled { writer.member("cancelled", true) }
  }
}

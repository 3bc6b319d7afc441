import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `GET /v1/caches/{cache}/history`: size, freed space, hits and misses by day. Nothing is read for it.
struct HistoryAPI: Sendable {
  let sidecar: Sidecar
  let answers: SharedAnswers<HTTPResponse>

  private static let validity = Duration.seconds(1)

  func history(_ cache: SidecarCache, _ responder: any HTTPResponder) {
    responder.answer {
      await answers.response("history \(cache.name)", validFor: Self.validity) { answer(cache) }
    }
  }

  private func answer(_ cache: SidecarCache) -> HTTPResponse {
    let totals = sidecar.totals(of: cache).totals
    let waiting = EntryAmount(entries: totals.evictingEntries, bytes: totals.evictingBytes)
    let (days, now) = cache.insight.update { book, now in
      book.advance(to: now)
      return (book.record.days, now)
    }
    var writer = JSONWriter(reserving: 16_384)
    writer.object { writer in
      writer.member("cache", cache.name)
      writer.member("time", timestamp: now.wall)
      writer.member("ttl", secondsOfMilliseconds: cache.policy.ttlMilliseconds)
      writer.array("days") { writer in
        for day in days.settled(at: now.wall, waiting: waiting) { writer.object { Self.encode(day, into: &$0) } }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  private static func encode(_ day: DayBook.Day, into writer: inout JSONWriter) {
    writer.member("from", timestamp: day.startMilliseconds)
    writer.object("live") { day.live.encode(into: &$0) }
    writer.object("freed") { day.evicted.encode(into: &$0) }
    writer.member("hits", day.lookups.hits)
    writer.member("misses", day.lookups.misses)
  }
}

import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `GET /v1/caches/{cache}/gone`: the evictions below a prefix that the chronicle has, the newest first.
struct GoneAPI: Sendable {
  let sidecar: Sidecar
  let otherMembers: OtherMembers

  private static let standardLimit = 100

  func list(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let limit = Int(request.parameter("limit") ?? "\(Self.standardLimit)"),
      (1...Limits.maxListPage).contains(limit)
    else {
      return responder.respond(.problem(400, "limit: write a number from 1 to \(Limits.maxListPage)", field: "limit"))
    }
    var query = GonePage.Query(prefix: Bytes(request.parameter("prefix") ?? ""), limit: limit)
    if let text = request.parameter("before") {
      guard let before = UInt64(text) else {
        return responder.respond(.problem(400, "before: write the `next` of the page before", field: "before"))
      }
      query.before = before
    }
    responder.answerFromStore { [query] () async throws(SidecarStoreError) in .json(try await answer(query, cache)) }
  }

  private func answer(_ query: GonePage.Query, _ cache: SidecarCache) async throws(SidecarStoreError) -> [UInt8] {
    let page = await sidecar.insight.gone(query, in: cache)
    let items = page?.items ?? []
    let records = try await records(of: items, in: cache)
    let ends = await otherMembers.completing(items.map(\.end), below: query.prefix, in: cache.name)
    var writer = JSONWriter(reserving: 256 * (items.count + 1))
    writer.object { writer in
      writer.member("cache", cache.name)
      writer.array("entries") { writer in
        for (place, item) in items.enumerated() where records[place].map(item.isVoid) != true {
          let reason = ends[place].text(reasonOfCascade: cache.earlyEnds.withLock { $0.reason(for: item.key) })
          writer.object { writer in
            writer.key(item.key)
            writer.member("state", Self.state(of: records[place]).rawValue)
            writer.member("size", item.sizeBytes)
            writer.member("because", WhyAPI.namingEngine(in: reason, of: cache, sidecar))
            writer.object("went") { ends[place].encode(into: &$0) }
          }
        }
      }
      if let next = page?.next {
        writer.member("next", String(next))
      } else if let page {
        writer.object("memory") { $0.member("since", timestamp: Int64(page.sinceSeconds) * 1_000) }
      }
    }
    writer.endLine()
    return writer.bytes
  }

  /// What the store has under these keys now. A record that cannot be read counts as none.
  private func records(
    of items: [GonePage.Item], in cache: SidecarCache
  ) async throws(SidecarStoreError) -> [EntryRecord?] {
    if items.isEmpty { return [] }
    let entries = try await sidecar.context.store.readEntries(items.map { cache.entry($0.key) }, haveEnded: false)
    return entries.map { (try? $0.get())?.record }
  }

  private static func state(of record: EntryRecord?) -> EntryStory.State {
    guard let record else { return .gone }
    return record.state == .live ? .live : .evicting
  }
}

extension EntryStory.End {
  func encode(into writer: inout JSONWriter) {
    writer.member("time", timestamp: at)
    writer.member("why", reason.label)
    if let idleMilliseconds { writer.member("idle", secondsOfMilliseconds: idleMilliseconds) }
    writer.member("seq", sequence)
    switch cause {
    case .caller(let name)?:
      writer.member("by", "caller")
      if let name { writer.member("caller", name) }
    case .program?: writer.member("by", "program")
    case .limit(let limit, _)?: writer.member("limit", limit.rawValue)
    case nil: break
    }
  }
}

import CacheSidecar
import InsightCore
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Forecasts what will be evicted if no entry is used again: `…/dry-run` and `…/horizon`. Both read the whole cache.
struct ForecastAPI: Sendable {
  let sidecar: Sidecar

  private static let defaultLines = 1_000
  private static let maxLines = 100_000
  private static let defaultBins = 24
  private static let maxBins = 1_000

  // MARK: Dry run

  /// `?at=` is `+1d` or a time such as 2026-11-15T16:30:00Z; the default is now. The first line is a summary. One line
  /// for each of the first `limit` entries follows, sorted by deadline.
  func dryRun(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let now = sidecar.context.clock.wallMilliseconds()
    guard let within = Self.within(request.parameter("at") ?? "+0s", now: now) else {
      return responder.respond(
        .problem(400, "at: write a time from now such as +1d, or one such as 2026-11-15T16:30:00Z", field: "at"))
    }
    let limit = request.parameter("limit").map { Int($0) ?? 0 } ?? Self.defaultLines
    guard (1...Self.maxLines).contains(limit) else {
      return responder.respond(.problem(400, "limit: write a number from 1 to \(Self.maxLines)", field: "limit"))
    }
    responder.answer { [sidecar] in
      do throws(SidecarStoreError) {
        let victims = try await Self.victims(of: cache, within: within, sidecar.context)
        return Self.lines(victims, cache, at: now + within, now: now, limit: limit)
      } catch {
        return .storeProblem(error)
      }
    }
  }

  /// Returns milliseconds from now. A plus sign that was not percent-encoded arrives as a space.
  private static func within(_ text: String, now: Int64) -> Int64? {
    if let time = TimestampText.milliseconds(text) { return max(0, time - now) }
    let duration = text.hasPrefix("+") || text.hasPrefix(" ") ? text.dropFirst() : text[...]
    return DurationText.milliseconds(duration).flatMap { $0 <= 2 * CachePolicy.maxTTLMilliseconds ? $0 : nil }
  }

  /// Returns the entries that are being evicted, those that age out by then, and those that the size marks would evict from
  /// the rest.
  private static func victims(
    of cache: SidecarCache, within: Int64, _ context: SidecarContext
  ) async throws(SidecarStoreError) -> [DryRun.Victim] {
    let (rules, aging) = (cache.rules, try await context.aging(of: cache))
    var run = DryRun(withinMilliseconds: within, rules: rules)
    try await context.walk(cache, aging, evicting: { run.add(evicting: $0, $1) }, { run.add($0) })
    let liveBytes = run.liveBytes
    var victims = run.victims()
    let left = liveBytes &- Self.bytes(of: victims.filter { !$0.isEvicting })
    guard let marks = rules.policy.ownSize, left > marks.highBytes else { return victims }
    let gone = Set(victims.map(\.key))
    var selection = SpaceSelection(expectedBytes: left, marks: marks, rules: rules)
    try await context.walkByUse(cache) { entry in
      var then = entry
      then.idleMilliseconds += within
      if !gone.contains(entry.key) { selection.add(then) }
    }
    victims += selection.plan().victims.map {
      DryRun.Victim(
        key: $0.key, sizeBytes: $0.sizeBytes, remainingMilliseconds: $0.remainingMilliseconds, reason: .size)
    }
    return victims
  }

  private static func bytes(of victims: [DryRun.Victim]) -> Int64 { ByteSum(of: victims.lazy.map(\.sizeBytes)).bytes }

  private static func lines(
    _ victims: [DryRun.Victim], _ cache: SidecarCache, at moment: Int64, now: Int64, limit: Int
  ) -> HTTPResponse {
    var writer = JSONWriter(reserving: 128 * (min(limit, victims.count) + 1))
    writer.object { writer in
      writer.member("cache", cache.name)
      writer.member("at", TimestampText.text(milliseconds: moment))
      writer.member("entries", victims.count)
      writer.member("bytes", bytes(of: victims))
      let evicting = victims.prefix(while: \.isEvicting)
      writer.object("evicting") {
        EntryAmount(entries: Int64(evicting.count), bytes: bytes(of: Array(evicting))).encode(into: &$0)
      }
      writer.member("shown", min(limit, victims.count))
    }
    writer.endLine()
    for victim in victims.prefix(limit) {
      writer.object { writer in
        writer.key(victim.key)
        writer.member("size", victim.sizeBytes)
        writer.member("deadline", TimestampText.text(milliseconds: now + victim.remainingMilliseconds))
        writer.member("remaining", secondsOfMilliseconds: victim.remainingMilliseconds)
        writer.member("why", victim.reason.label)
        writer.member("state", victim.isEvicting ? "evicting" : "live")
      }
      writer.endLine()
    }
    return HTTPResponse(status: 200, contentType: "application/x-ndjson", body: ByteBuffer(bytes: writer.bytes))
  }

  // MARK: Horizon

  func horizon(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let count = request.parameter("buckets").map { Int($0) ?? 0 } ?? Self.defaultBins
    guard (1...Self.maxBins).contains(count) else {
      return responder.respond(.problem(400, "buckets: write a number from 1 to \(Self.maxBins)", field: "buckets"))
    }
    responder.answer { [sidecar] in
      do throws(SidecarStoreError) {
        let rules = cache.rules
        var horizon = Horizon(policy: rules.policy, bins: count)
        try await sidecar.context.walk(cache, sidecar.context.aging(of: cache)) {
          horizon.add($0, isPinned: rules.isPinned($0.key))
        }
        return .json(Self.encoded(horizon, cache))
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private static func encoded(_ horizon: Horizon, _ cache: SidecarCache) -> [UInt8] {
    var writer = JSONWriter(reserving: 96 * (horizon.bins.count + 4))
    func encode(_ bin: Horizon.Bin, into writer: inout JSONWriter) {
      writer.member("entries", bin.entries)
      writer.member("bytes", bin.bytes)
    }
    writer.object { writer in
      writer.member("cache", cache.name)
      writer.array("buckets") { writer in
        for (index, bin) in horizon.bins.enumerated() {
          writer.object { writer in
            writer.member("from", secondsOfMilliseconds: Int64(index) * horizon.binMilliseconds)
            writer.member("to", secondsOfMilliseconds: Int64(index + 1) * horizon.binMilliseconds)
            encode(bin, into: &writer)
          }
        }
      }
      writer.object("beyond") { encode(horizon.beyond, into: &$0) }
      writer.object("pinned") { encode(horizon.pinned, into: &$0) }
    }
    writer.endLine()
    return writer.bytes
  }
}

import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `GET /v1/caches/{cache}/future`: what goes when, from counts that follow every change. Nothing is read for
/// it.
struct FutureAPI: Sendable {
  let sidecar: Sidecar
  let answers: SharedAnswers<HTTPResponse>

  private static let validity = Duration.seconds(1)
  private static let maxPrefixes = 12
  /// Smaller prefixes count with the others.
  private static let leastShare: Int64 = 100
  private static let nextCount = 100
  private static let zoneMinutes: ClosedRange<Int64> = -720...840

  func future(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let zone = request.parameter("zone").map { Int64($0) ?? .max }
    guard Self.zoneMinutes ~= zone ?? 0 else {
      return responder.respond(.problem(400, "zone: not a valid number of minutes east of UTC", field: "zone"))
    }
    responder.answer {
      await answers.response("future \(cache.name) \(zone ?? .max)", validFor: Self.validity) { answer(cache, zone) }
    }
  }

  private func answer(_ cache: SidecarCache, _ zone: Int64?) -> HTTPResponse {
    let (view, next, countedAt, now) = cache.insight.update { book, now in
      book.advance(to: now)
      let tally = book.deadlines.tally
      let time = zone.map { (now.wall + $0 * 60_000) % DeadlineScale.dayMilliseconds }
      return (
        tally.view(at: now.steady, sinceMidnight: time), tally.next.first(Self.nextCount), book.deadlines.countedAt, now
      )
    }
    let policy = cache.policy
    var writer = JSONWriter(reserving: 32_768)
    writer.object { writer in
      writer.member("cache", cache.name)
      writer.member("time", timestamp: now.wall)
      if let time = view.sinceMidnight { writer.member("start", timestamp: now.wall - time) }
      writer.member("state", countedAt == nil ? "counting" : "counted")
      if let countedAt { writer.member("counted", timestamp: now.wall - (now.steady - countedAt)) }
      writer.member("ttl", secondsOfMilliseconds: policy.ttlMilliseconds)
      encode(view, into: &writer)
      let totals = sidecar.totals(of: cache).totals
      writer.object("evicting") {
        EntryAmount(entries: totals.evictingEntries, bytes: totals.evictingBytes).encode(into: &$0)
      }
      if let size = policy.ownSize {
        writer.object("size") { writer in
          writer.member("high", size.highBytes)
          writer.member("low", size.lowBytes)
          writer.member("hard", size.hardBytes)
          writer.member("min_age", secondsOfMilliseconds: size.minAgeMilliseconds)
        }
      }
      encodeDisks(of: cache.name, policy, into: &writer)
      writer.array("next") { writer in
        for (key, item) in next {
          writer.object { writer in
            writer.key(key)
            writer.member("size", item.size.bytes)
            writer.member("idle", secondsOfMilliseconds: max(0, now.steady - item.usedAt))
            writer.member("remaining", secondsOfMilliseconds: max(0, item.deadline - now.steady))
          }
        }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  // MARK: Amounts

  private func encode(_ view: DeadlineTally.View, into writer: inout JSONWriter) {
    let all = view.parts.reduce(into: DeadlineTally.View.Part(binCount: view.parts[0].bins.count)) { $0.add($1) }
    var live = all.total
    live += view.pinned
    writer.object("live") { live.encode(into: &$0) }
    writer.object("pinned") { view.pinned.encode(into: &$0) }
    writer.member("width", secondsOfMilliseconds: view.binMilliseconds)
    writer.array("bins") { writer in
      for (index, bin) in all.bins.enumerated() {
        writer.object { writer in
          writer.member("from", secondsOfMilliseconds: Int64(index) * view.binMilliseconds)
          writer.member("to", secondsOfMilliseconds: Int64(index + 1) * view.binMilliseconds)
          bin.encode(into: &writer)
        }
      }
    }
    writer.object("later") { all.later.encode(into: &$0) }
    let sorted = view.parts.dropFirst().sorted {
      ($0.total.bytes, $0.total.entries, $1.prefix) > ($1.total.bytes, $1.total.entries, $0.prefix)
    }
    let large = sorted.prefix(Self.maxPrefixes).filter { $0.total.isShare(Self.leastShare, of: all.total) }
    var other = view.parts[0]
    for part in sorted.dropFirst(large.count) { other.add(part) }
    writer.array("prefixes") { writer in
      for part in large { writer.object { Self.encode(part, into: &$0) } }
    }
    writer.object("other") { Self.encode(other, into: &$0) }
  }

  private static func encode(_ part: DeadlineTally.View.Part, into writer: inout JSONWriter) {
    if let text = part.prefix.text {
      if !text.isEmpty { writer.member("prefix", text) }
    } else {
      writer.member("prefix64", Base64.text(of: part.prefix))
    }
    part.total.encode(into: &writer)
    writer.array("bins") { writer in
      for bin in part.bins { writer.object { bin.encode(into: &$0) } }
    }
  }

  // MARK: Disks

  private func encodeDisks(of cache: String, _ policy: CachePolicy, into writer: inout JSONWriter) {
    let measurements = sidecar.janitors.disks.withLock { $0.measurements(of: cache) }
    writer.array("disks") { writer in
      for (subscriber, measurement) in measurements {
        guard let disk = measurement.report.disk else { continue }
        writer.object { writer in
          writer.member("subscriber", subscriber)
          writer.member("disk", measurement.report.root)
          writer.member("id", disk.id)
          writer.member("free", disk.freeBytes)
          writer.member("total", disk.totalBytes)
          if let floor = policy.freeSpace { writer.member("floor", floor.bytes(ofDisk: disk.totalBytes)) }
        }
      }
    }
  }
}

extension EntryAmount {
  /// Whether this is at least one part in `parts` of the whole: of the bytes, or of the entries if no sizes are known.
  fileprivate func isShare(_ parts: Int64, of whole: EntryAmount) -> Bool {
    whole.bytes > 0 ? bytes >= whole.bytes / parts : entries >= whole.entries / parts
  }
}

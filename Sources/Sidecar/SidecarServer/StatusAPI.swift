import CacheSidecar
import Primitives
import ServerMetrics
import TextFormats
import Wire

/// Serves the sidecar's state: `/v1/status`, `/health`, `/metrics`, and the policy and totals of each cache.
struct StatusAPI: Sendable {
  let sidecar: Sidecar

  func addRoutes(to router: inout HTTPRouter, checkup: CheckupAPI) {
    router.on("GET", "/v1/status") { _, responder in responder.respond(status()) }
    router.on("GET", "/v1/caches") { _, responder in responder.respond(caches()) }
    router.on("GET", "/health") { _, responder in health(responder) }
    router.on("GET", "/metrics") { _, responder in
      responder.answer { [sidecar] in
        let text = await SidecarAPI.metricsText(sidecar, checkup)
        return HTTPResponse(status: 200, contentType: MetricsText.contentType, body: .init(string: text))
      }
    }
  }

  /// The sidecar is healthy if the store answers a linearizable read, and has not refused its last write.
  private func health(_ responder: any HTTPResponder) {
    responder.answer { [sidecar] in
      do throws(SidecarStoreError) {
        _ = try await sidecar.context.store.get([sidecar.context.layout.journalHead])
        if let reason = sidecar.context.store.figures.refusedWrite { throw .refused(reason) }
        return .json("{\"health\":\"true\",\"reason\":\"\"}\n".utf8)
      } catch {
        return .json("{\"health\":\"false\",\"reason\":\(jsonQuoted("\(error)"))}\n".utf8, status: 503)
      }
    }
  }

  func status() -> HTTPResponse {
    let values = sidecar.metrics.snapshot
    var writer = JSONWriter(reserving: 1_024)
    writer.object { writer in
      writer.object("journal") { writer in
        writer.member("epoch", String(sidecar.journal.shownEpoch, radix: 16))
        writer.member("first", sidecar.journal.first)
        writer.member("head", sidecar.journal.head)
      }
      writer.member("evictor", values.isEvictor)
      writer.member("backlog", sidecar.batcher.backlog)
      writer.array("caches") { writer in
        for (_, cache) in sidecar.caches.sorted(by: { $0.key < $1.key }) {
          writer.object { encode(cache, into: &$0) }
        }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  func caches() -> HTTPResponse {
    var writer = JSONWriter(reserving: 1_024)
    writer.object { writer in
      writer.array("caches") { writer in
        for (_, cache) in sidecar.caches.sorted(by: { $0.key < $1.key }) { writer.object { encode(cache, into: &$0) } }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  /// `more` adds members.
  func cache(_ cache: SidecarCache, more: (inout JSONWriter) -> Void = { _ in }) -> HTTPResponse {
    var writer = JSONWriter(reserving: 512)
    writer.object { writer in
      encode(cache, into: &writer)
      more(&writer)
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  private func encode(_ cache: SidecarCache, into writer: inout JSONWriter) {
    let (totals, isExact) = sidecar.totals(of: cache)
    writer.member("cache", cache.name)
    let rules = cache.rules
    writer.object("policy") { rules.policy.encode(into: &$0) }
    // The policy settings that the API has set.
    writer.member("overrides", texts: rules.overrides)
    writer.member("pins", rules.pins.count)
    writer.object("entries") { writer in
      writer.member("live", totals.liveEntries)
      writer.member("evicting", totals.evictingEntries)
    }
    writer.object("bytes") { writer in
      writer.member("live", totals.liveBytes)
      writer.member("evicting", totals.evictingBytes)
    }
    // Until the first scan is complete, the totals only have the changes since the start. Entries without a size count
    // as 0 bytes.
    writer.member("counted", isExact)
    writer.member("exact", isExact && (totals.hasSizes || cache.janitor != nil))
    writer.member("without_size", totals.unsizedEntries)
    writer.member("window_keys", cache.knownCount)
    writer.object("hearing") { writer in
      writer.member("state", sidecar.hearing.knownState(of: cache.name).rawValue)
      writer.array("faults") { writer in
        for fault in sidecar.hearing.faults(of: cache.name) {
          writer.object { writer in
            writer.member("source", fault.source)
            writer.member("reason", fault.fault.reason)
            writer.member("remedy", sidecar.hearing.remedy(fault, of: cache.name))
          }
        }
      }
      if let quiet = sidecar.quiet.warning(of: cache.name) { writer.object("quiet") { quiet.encode(into: &$0) } }
    }
    if let folder = sidecar.janitors.folders(of: cache.name).first(where: { !$0.settings.isEmpty }) {
      writer.member("folder", texts: folder.settings.merging(["root": folder.root]) { $1 })
    }
    encodeJanitors(of: cache, into: &writer)
  }

  /// Writes the reports of the janitors that are connected to this sidecar.
  private func encodeJanitors(of cache: SidecarCache, into writer: inout JSONWriter) {
    let now = sidecar.context.clock.monotonicMilliseconds()
    let measurements = sidecar.janitors.disks.withLock { $0.measurements(of: cache.name) }
    writer.array("janitors") { writer in
      for (subscriber, measurement) in measurements {
        writer.object { writer in
          writer.member("subscriber", subscriber)
          writer.member("told", secondsOfMilliseconds: now - measurement.toldAtMilliseconds)
          measurement.report.encode(into: &writer)
        }
      }
    }
  }
}

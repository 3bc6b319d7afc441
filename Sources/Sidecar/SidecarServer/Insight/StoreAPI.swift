import CacheSidecar
import Primitives
import TextFormats
import Wire

/// Serves `GET /v1/store`: members, size, leases and alarms of a store in this process, or whether another one answers.
struct StoreAPI: Sendable {
  typealias Leases = (bins: [Int64], binMilliseconds: Int64)

  let sidecar: Sidecar
  let local: (any LocalStore)?
  let answers = SharedAnswers<HTTPResponse>()
  let leases = SharedAnswers<Leases?>()

  private static let validity = Duration.seconds(2)
  private static let leasesValidity = Duration.seconds(60)

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", "/v1/store") { _, responder in
      responder.answer { await answers.response("store", validFor: Self.validity) { await answer() } }
    }
  }

  private func answer() async -> HTTPResponse {
    let context = sidecar.context
    let begun = ContinuousClock.now
    var isAnswering = true
    do throws(SidecarStoreError) { _ = try await context.store.get([context.layout.journalHead]) } catch {
      isAnswering = false
    }
    let took = ContinuousClock.now - begun
    let overview = await local?.overview()
    let leases = await self.leases.response("leases", validFor: Self.leasesValidity) { local?.leasesByTime() }
    var writer = JSONWriter(reserving: 2_048)
    writer.object { writer in
      writer.member("time", timestamp: context.clock.wallMilliseconds())
      writer.member("inside", overview != nil)
      writer.member("answers", isAnswering)
      writer.member("took", secondsOfMilliseconds: Int64(took / .milliseconds(1)))
      if let overview { Self.encode(overview, into: &writer) }
      if let leases { Self.encode(leases, into: &writer) }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  private static func encode(_ overview: StoreOverview, into writer: inout JSONWriter) {
    writer.array("members") { writer in
      for member in overview.members {
        writer.object { writer in
          writer.member("id", String(member.id, radix: 16))
          writer.member("name", member.name)
          writer.member("leader", member.isLeader)
          writer.member("learner", member.isLearner)
          writer.member("self", member.isSelf)
          if let lag = member.lag { writer.member("lag", lag) }
          if let silence = member.silentMilliseconds { writer.member("heard", secondsOfMilliseconds: silence) }
        }
      }
    }
    writer.member("term", overview.term)
    writer.member("revision", overview.revision)
    writer.member("bytes", overview.usedBytes)
    if let quota = overview.quotaBytes { writer.member("quota", quota) }
    writer.array("alarms") { writer in
      for alarm in overview.alarms {
        writer.object { writer in
          writer.member("kind", alarm.kind)
          writer.member("member", String(alarm.member, radix: 16))
        }
      }
    }
  }

  private static func encode(_ leases: Leases, into writer: inout JSONWriter) {
    writer.member("leases", leases.bins.reduce(0, +))
    writer.array("leases_due") { writer in
      for (index, count) in leases.bins.enumerated() {
        writer.object { writer in
          writer.member("from", secondsOfMilliseconds: Int64(index) * leases.binMilliseconds)
          writer.member("to", secondsOfMilliseconds: Int64(index + 1) * leases.binMilliseconds)
          writer.member("leases", count)
        }
      }
    }
  }
}

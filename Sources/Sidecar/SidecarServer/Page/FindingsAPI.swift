import InsightCore
import TextFormats
import Wire

/// Serves `GET /v1/findings`: what `leasehold doctor` says about this sidecar. All who ask within a few seconds share
/// one checkup, which reads certificates and the journal.
struct FindingsAPI: Sendable {
  private static let validity = Duration.seconds(5)

  let answers = SharedAnswers<HTTPResponse>()
  let findings: @Sendable () async -> HTTPResponse

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", "/v1/findings") { _, responder in
      responder.answer {
        await answers.response("findings", validFor: Self.validity, findings)
      }
    }
  }

  static func response(_ checkup: Checkup) -> HTTPResponse {
    let diagnosis = Diagnosis(checkup)
    var writer = JSONWriter(reserving: 2_048)
    writer.object { writer in
      writer.member("well", diagnosis.isWell)
      writer.array("findings") { writer in
        for finding in diagnosis.findings {
          writer.object { writer in
            writer.member("mark", finding.mark.rawValue)
            if let kind = finding.kind { writer.member("kind", kind.rawValue) }
            writer.member("topic", finding.topic.rawValue)
            writer.member("text", finding.text)
            if let cache = finding.cache { writer.member("cache", cache) }
            if let subscriber = finding.subscriber { writer.member("subscriber", subscriber) }
            if let remedy = finding.remedy { writer.member("remedy", remedy) }
          }
        }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }
}

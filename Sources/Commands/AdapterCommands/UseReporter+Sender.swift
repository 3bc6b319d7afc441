import CommandSupport
import LeaseholdAdapters
import LeaseholdNodeAccess
import NIOHTTP1
import PKI
import TextFormats
import Wire

extension UseReporter {
  static func sender(cache: String, _ client: @escaping @Sendable () throws -> SidecarClient) -> Send {
    { method, rest, body in
      let path = "/v1/caches/\(PercentEncoding.encoded(cache.utf8))\(rest)"
      let answer: SidecarClient.Answer
      do { answer = try await client().send(HTTPMethod(rawValue: method), path, body: body) } catch {
        throw error as? CommandFailure ?? CommandFailure(FailureText.of(error))
      }
      do { return (answer.status, try SidecarClient.checked(answer).body, "") } catch {
        return (answer.status, "", "\(error)")
      }
    }
  }
}

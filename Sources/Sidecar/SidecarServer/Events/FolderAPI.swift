import CacheSidecar
import DeliveryCore
import NIOCore
import Primitives
import SidecarCore
import Wire

/// Serves `JanitorRequest` on the event socket, which is all that a janitor knows of the sidecar.
package struct FolderAPI: Sendable {
  private let sidecar: Sidecar

  package init(_ sidecar: Sidecar) { self.sidecar = sidecar }

  package func addRoute(to router: inout HTTPRouter) {
    router.on("POST", JanitorRequest.path) { [sidecar] request, responder in
      let name = request.parameter("cache") ?? ""
      guard let cache = sidecar.caches[name] else {
        let names = sidecar.caches.keys.sorted().joined(separator: ", ")
        return responder.respond(
          .problem(404, "no cache is called \"\(name)\"; configured: \(names)", field: "cache"))
      }
      responder.answer { [body = request.body, right = EvictionRight(of: request.role)] in
        let asked: JanitorRequest
        do throws(DecodingFailure) { asked = try JanitorRequest(decoding: Array(body.readableBytesView)) } catch {
          return .problem(400, "not a valid request of a janitor: \(error)", field: "body")
        }
        do throws(SidecarStoreError) {
          let answer = try await sidecar.answer(asked, about: cache, by: right).encoded()
          return HTTPResponse(status: 200, contentType: "application/octet-stream", body: ByteBuffer(bytes: answer))
        } catch {
          return .storeProblem(error)
        }
      }
    }
  }
}

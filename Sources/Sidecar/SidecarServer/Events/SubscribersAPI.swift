import CacheSidecar
import DeliveryCore
import NIOCore
import TextFormats
import Wire

/// Serves `/v1/subscribers`: the readers of the event stream and their positions, and their removal.
package enum SubscribersAPI {
  static let root = "/v1/subscribers/"

  package static func register(_ hub: EventHub, on router: inout HTTPRouter, otherMembers: OtherMembers = .init()) {
    router.on("GET", "/v1/subscribers") { _, responder in
      responder.answer {
        var writer = JSONWriter(reserving: 512)
        let statistics = await otherMembers.subscribers(of: hub)
        writer.object { writer in
          writer.array("subscribers") { writer in
            for subscriber in statistics { writer.object { encode(subscriber, into: &$0) } }
          }
        }
        writer.endLine()
        return .json(writer.bytes)
      }
    }
    router.onPrefix("DELETE", root) { request, responder in
      let name = PercentEncoding.decoded(Array(request.path.utf8.dropFirst(root.utf8.count))[...]) ?? []
      responder.answer { await forget(String(decoding: name, as: UTF8.self), by: request.role, hub) }
    }
  }

  /// For a caller in this process.
  package static func forget(_ name: String, at hub: EventHub) async -> HTTPResponse {
    await forget(name, by: nil, hub)
  }

  /// Refuses where evictions would go on waiting for the name.
  private static func forget(_ name: String, by role: CallerRole?, _ hub: EventHub) async -> HTTPResponse {
    if let cache = hub.directory.policyNames.filter({ $0.value.contains(name) }).keys.min() {
      return .problem(
        409, "the cache \(cache) needs \(name): remove it from its `subscribers`, or remove its `root`", field: "name")
    }
    let service: SubscriberService
    do throws(OpFailure) {
      try await hub.unmark(name)
      service = try await hub.serviceOfConsumer(name)
      if let role, try await !hub.checkHolder(of: service.name, against: role.nameHolder) {
        throw OpFailure(
          .forbidden, role.refusal(to: "forget \(name), which no role has subscribed as since the upgrade"))
      }
    } catch {
      return .problem(error.code.status ?? 404, error.message, field: "name")
    }
    if await service.isAttached {
      return .problem(409, "\(name) is connected, and would subscribe again: stop it first", field: "name")
    }
    guard case .ok? = await service.perform([.unsubscribe(forget: true)]).first else {
      return .problem(503, "the store did not accept the change; try again")
    }
    return HTTPResponse(status: 204, contentType: "application/json", body: ByteBuffer())
  }

  private static func encode(_ subscriber: SubscriberStatistics, into writer: inout JSONWriter) {
    writer.member("name", subscriber.name)
    writer.member("connected", subscriber.isConnected)
    writer.member("paused", subscriber.isPaused)
    writer.member("head", subscriber.head)
    writer.member("acked", subscriber.acknowledged)
    writer.member("unacked", subscriber.unacknowledged)
    writer.member("parked", subscriber.parked)
    writer.member("redelivered", subscriber.redelivered)
  }
}

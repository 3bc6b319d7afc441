import CacheSidecar
import Wire

/// The HTTP API of a sidecar, without its page and without checks of access.
package enum SidecarAPI {
  package static let adviceForUnknownPaths =
    "a hit is POST /v1/caches/CACHE/hits with a list of keys, or /v1/caches/CACHE/hit/KEY; /openapi.json has all calls"

  /// - Parameters:
  ///   - links: the sidecars that have other shares of the caches' keys.
  ///   - local: the store, if it runs in this process.
  package static func router(
    _ sidecar: Sidecar, checkup: CheckupAPI, beats: NodeBeats, links: ShareLinks, webhook: LogWebhook,
    local: (any LocalStore)?
  ) -> HTTPRouter {
    var router = HTTPRouter()
    let entries = EntriesAPI(sidecar: sidecar, links: links, webhook: webhook, otherMembers: checkup.otherMembers)
    entries.addRoutes(to: &router)
    PipelinesAPI(pipelines: sidecar.pipelines, otherMembers: checkup.otherMembers).addRoutes(to: &router)
    ConfirmationsAPI(confirmations: sidecar.confirmations, waits: sidecar.confirmationWaits).addRoutes(to: &router)
    ServicesAPI(store: sidecar.context.store).addRoutes(to: &router)
    LocksAPI(locks: sidecar.locks).addRoutes(to: &router)
    StatusAPI(sidecar: sidecar).addRoutes(to: &router, checkup: checkup)
    OpenAPIDocument.addRoute(to: &router)
    StoreAPI(sidecar: sidecar, local: local).addRoutes(to: &router)
    SubscribersAPI.register(sidecar.hub, on: &router, otherMembers: checkup.otherMembers)
    DeliveriesAPI(sidecar: sidecar).addRoutes(to: &router)
    EventHTTP.register(sidecar.hub, on: &router)
    ClusterAPI(beats: beats, attachments: checkup.attachments, otherMembers: checkup.otherMembers).addRoutes(
      to: &router)
    checkup.addRoutes(to: &router)
    return UnknownNames.warning(in: router)
  }

  /// The answer to `/metrics`.
  package static func metricsText(_ sidecar: Sidecar, _ checkup: CheckupAPI) async -> String {
    let subscribers = await sidecar.hub.metricsText()
    let measured = await checkup.metricsText()
    return sidecar.metricsText() + sidecar.ageMetricsText() + subscribers + measured
  }
}

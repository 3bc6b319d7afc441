import CacheSidecar
import NIOCore
import Wire

/// The event socket: HTTP and lines on one Unix socket, distinguished by the first bytes.
package enum EventSocket {
  package static let defaultName = "events.sock"

  /// Everyone who may open the socket may subscribe: by default, its owner and group (mode 0660).
  package static func listen(
    _ hub: EventHub, on server: WireServer, path: String, mode: UInt16 = 0o660,
    limits: WireLimits = WireLimits(), folders: FolderAPI? = nil
  ) async throws {
    var router = HTTPRouter()
    EventHTTP.register(hub, on: &router)
    folders?.addRoute(to: &router)
    router = ConnectionReserve(of: server, limits).guarding(UnknownNames.warning(in: router))
    try await server.listenUnix(path: path, mode: mode, services: WireServices(http: router, limits: limits)) {
      channel in
      try installLines(hub, on: channel)
    }
  }

  /// Installs only the line form, at the end of a channel's pipeline. Must be called on the channel's event loop.
  package static func installLines(_ hub: EventHub, on channel: any Channel) throws {
    try installLines(on: channel) { HubConnection(hub, $0, on: $1, done: $2) }
  }

  static func installLines(on channel: any Channel, _ makeReceiver: @escaping EventLineHandler.MakeReceiver) throws {
    // Lines are read only as fast as they are processed.
    try channel.syncOptions?.setOption(ChannelOptions.autoRead, value: false)
    try channel.pipeline.syncOperations.addHandler(EventLineHandler(makeReceiver))
  }
}

import SidecarCore
import Synchronization
import Wire

/// A sidecar that has another share of the caches' keys.
package struct ShareLink: Sendable {
  package var share: KeyShare
  /// For messages.
  package var address: String
  /// Passes a request on and returns the answer. If there is none, it returns a problem with a status of 500 or more.
  package var send: @Sendable (HTTPRequest) async -> HTTPResponse

  package init(share: KeyShare, address: String, send: @escaping @Sendable (HTTPRequest) async -> HTTPResponse) {
    self.share = share
    self.address = address
    self.send = send
  }
}

/// The other sidecars that this one knows. While the shares of a cache change, a key may belong to several of them.
package final class ShareLinks: Sendable {
  private let links: Mutex<[ShareLink]>

  package init(_ links: [ShareLink] = []) { self.links = Mutex(links) }

  package func use(_ new: [ShareLink]) { links.withLock { $0 = new } }

  /// All links except one to the own share, which a list for all sidecars contains too.
  func besides(_ own: KeyShare) -> [ShareLink] { links.withLock { $0 }.filter { $0.share != own } }
}

import DeliveryCore
import Primitives

/// The setting `callback` of a cache. It belongs to the process beside the server, so it is not part of the policy.
package struct CallbackSettings: Hashable, Sendable {
  package struct Problem: Error, Hashable, Sendable {
    package let detail: String
  }

  package static let name = "callback"
  package static let table: [CacheSetting] = [
    .init(
      name, "callback", "none",
      """
      The Unix socket on which the cache's server takes POST /evict, as unix:PATH. With \
      socket=unix:PATH;kinds=pipeline-cancel+confirm-timeout+confirm-resolved, the server also gets these events. \
      With disk=FOLDER, the sidecar measures the free space of that folder's disk for size=free.
      """)
  ]
  static let noticeKinds: [EventKind] = [.pipelineCancel, .confirmTimeout, .confirmResolved]

  package var socketPath = ""
  /// The kinds of events beyond evictions.
  package private(set) var kinds: [EventKind] = []
  /// A folder on the disk that holds the server's blobs.
  package var diskPath: String?
  /// Another cache has the same socket, so each listed blob has to name its cache.
  package var sharesSocket = false

  package var lanes: [CallbackLane] { kinds.isEmpty ? [.evictions] : CallbackLane.allCases }

  /// Nil for `none`.
  package init?(_ text: String) throws(Problem) {
    guard text != "none" else { return nil }
    for (place, part) in text.split(separator: ";").enumerated() {
      if let words = part.after("kinds=") {
        kinds = try Self.kinds(words)
      } else if let folder = part.after("disk=") {
        guard !folder.isEmpty, !folder.contains("\0") else {
          throw Problem(detail: "disk: name the folder with the server's blobs, such as /srv/blobs")
        }
        diskPath = String(folder)
      } else if let address = part.after("socket=") {
        socketPath = try Self.path(of: address)
      } else if place == 0, !part.prefix(while: { $0 != ":" }).contains("=") {
        socketPath = try Self.path(of: part)
      } else {
        throw Problem(detail: "\"\(part)\" is not understood; the parts are socket, kinds and disk")
      }
    }
    if socketPath.isEmpty { throw Problem(detail: "name the server's socket, as in unix:/run/my-cache/callback.sock") }
  }

  private static func path(of address: Substring) throws(Problem) -> String {
    guard let path = address.after("unix://") ?? address.after("unix:"), !path.contains("\0") else {
      throw Problem(detail: "\"\(address)\" is not valid; a callback takes only a Unix socket, written as unix:PATH")
    }
    return String(path)
  }

  private static func kinds(_ text: Substring) throws(Problem) -> [EventKind] {
    let words = text.split(separator: "+").map(String.init)
    let known = ([.evict] + noticeKinds).map(\.rawValue)
    if let unknown = words.first(where: { !known.contains($0) }) {
      throw Problem(detail: "kinds: \"\(unknown)\" is none of \(known.joined(separator: ", "))")
    }
    return noticeKinds.filter { words.contains($0.rawValue) }
  }
}

extension Substring {
  fileprivate func after(_ prefix: String) -> Substring? { hasPrefix(prefix) ? dropFirst(prefix.count) : nil }
}

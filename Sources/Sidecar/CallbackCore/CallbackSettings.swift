import DeliveryCore
import Primitives

/// All settings `callback` of one process.
package struct CallbackPlan: Hashable, Sendable {
  package var caches: [String: CallbackSettings] = [:]
  /// The sidecar's own, for a CI engine.
  package var engine: CallbackSettings?

  package init() {}
}

/// The setting `callback` of a cache, or of the sidecar. It belongs to the process beside the server, so it is not part of a policy.
package struct CallbackSettings: Hashable, Sendable {
  package struct Problem: Error, Hashable, Sendable {
    package let detail: String

    package init(detail: String) { self.detail = detail }
  }

  package static let name = "callback"
  package static let table: [CacheSetting] = [
    .init(
      name, "callback", "none",
      """
      The Unix socket on which the cache's server takes POST /evict, as unix:PATH. With \
      socket=unix:PATH;kinds=pipeline-cancel+confirm-timeout+confirm-resolved, the server also gets these events. \
      With disk=FOLDER, the sidecar measures the free space of that folder's disk for size=free. With \
      dry-run=true beside it, the server gets no eviction.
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
  /// The server is asked for its list, but the evictions wait.
  package var isDryRun: Bool = false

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

  /// The sidecar's own setting has all kinds unless it names some.
  package static func forEngine(_ text: String) throws(Problem) -> CallbackSettings? {
    guard var settings = try CallbackSettings(text) else { return nil }
    let namesEvictions = text.split(separator: ";").contains { $0.after("kinds=")?.contains("evict") == true }
    guard settings.diskPath == nil, !namesEvictions else {
      throw Problem(detail: "evictions and `disk` belong to a cache: give that cache a `callback` of its own")
    }
    if settings.kinds.isEmpty { settings.kinds = noticeKinds }
    return settings
  }

  private static func path(of address: Substring) throws(Problem) -> String {
    guard let path = address.after("unix://") ?? address.after("unix:"), !path.contains("\0") else {
      throw Problem(detail: "\"\(address)\" is not valid; a callback takes only a Unix socket, written as unix:PATH")
    }
    guard !path.hasPrefix("@") else {
      throw Problem(detail: "\"\(address)\" is an abstract socket, which has no permissions: use a file")
    }
    guard !path.contains(":/"), !path.hasSuffix(":") else {
      throw Problem(
        detail: "\"\(address)\" has a prefix after the socket: name only the socket, because the calls have fixed paths"
      )
    }
    return String(path)
  }

  private static func kinds(_ text: Substring) throws(Problem) -> [EventKind] {
    let words = text.split(whereSeparator: { "+, ".contains($0) }).map(String.init)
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

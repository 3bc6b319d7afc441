import TextFormats

/// How the calls to a cache's server fare. The process that makes them sends it with `stat`, so that `doctor` finds it at
/// any member.
package struct CallbackReport: Hashable, Sendable {
  package struct Problem: Error, Hashable, Sendable {
    package static let noSocket = Problem(
      "there is no such socket",
      remedy: "start the server, or correct `callback`; in containers, both must mount the socket's folder")
    package static let noListener = Problem("no server listens on that socket", remedy: "start the server")

    package let reason: String
    package let remedy: String

    /// Whether the only trouble is that no server runs.
    package var isAbsence: Bool { reason == Self.noSocket.reason || reason == Self.noListener.reason }

    package init(_ reason: String, remedy: String) {
      self.reason = reason
      self.remedy = remedy
    }

    fileprivate init?(fields: JSONValue?) {
      guard case .text(let reason)? = fields?["reason"], case .text(let remedy)? = fields?["remedy"] else { return nil }
      self.init(reason, remedy: remedy)
    }

    fileprivate func encode(into writer: inout JSONWriter) {
      writer.member("reason", reason)
      writer.member("remedy", remedy)
    }
  }

  /// The name of a callback's subscriber begins like this.
  package static let prefixOfNames = "callback-"

  /// The names under which callbacks get this cache's evictions begin like this.
  package static func prefixOfNames(in cache: String) -> String { "\(prefixOfNames)\(cache)@" }

  package let socket: String
  /// Why events do not reach the server.
  package var calls: Problem?
  /// Why blobs of the server may have no lease.
  package var listing: Problem?
  /// Why the folder of `disk` is not measured.
  package var disk: Problem?

  package init(socket: String) { self.socket = socket }

  package init?(fields: JSONValue?) {
    guard case .text(let socket)? = fields?["socket"] else { return nil }
    self.socket = socket
    calls = Problem(fields: fields?["calls"])
    listing = Problem(fields: fields?["listing"])
    disk = Problem(fields: fields?["disk"])
  }

  /// The same for all caches whose callbacks have one socket on one machine.
  package func server(ofSubscriber name: String) -> String { "\(socket) \(name.drop { $0 != "@" })" }

  package func encode(into writer: inout JSONWriter) {
    writer.member("socket", socket)
    if let calls { writer.object("calls") { calls.encode(into: &$0) } }
    if let listing { writer.object("listing") { listing.encode(into: &$0) } }
    if let disk { writer.object("disk") { disk.encode(into: &$0) } }
  }

  /// The subscriber's request. An earlier release takes it for a plain `stat`.
  package var line: String {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "stat")
      writer.object("callback") { encode(into: &$0) }
    }
    return String(decoding: writer.bytes, as: UTF8.self)
  }
}

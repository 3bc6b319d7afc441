import TextFormats

/// How the calls to a server fare. The process that makes them sends it with `stat`, so that `doctor` finds it at
/// any member.
package struct CallbackReport: Hashable, Sendable {
  package struct Problem: Error, Hashable, Sendable {
    package enum Code: String, CaseIterable, Hashable, Sendable {
      case noSocket = "no-socket"
      case noListener = "no-listener"
      case hiddenSocket = "hidden-socket"
      case noPermission = "no-permission"
      case unusableSocket = "unusable-socket"
      case noConnection = "no-connection"
      case failingCall = "failing-call"
      case other
    }

    /// 0.12 knows these two by their reasons, which must therefore stay as they are.
    package static let noSocket = Problem(
      "there is no such socket",
      remedy: "start the server, or correct `callback`; in containers, both must mount the socket's folder",
      code: .noSocket)
    package static let noListener = Problem(
      "no server listens on that socket", remedy: "start the server", code: .noListener)

    package let code: Code
    package let reason: String
    package let remedy: String

    /// Whether the only trouble is that no server runs.
    package var isAbsence: Bool { code == .noSocket || code == .noListener }

    package init(_ reason: String, remedy: String, code: Code = .other) {
      self.code = code
      self.reason = reason
      self.remedy = remedy
    }

    fileprivate init?(fields: JSONValue?) {
      guard case .text(let reason)? = fields?["reason"], case .text(let remedy)? = fields?["remedy"] else { return nil }
      guard case .text(let code)? = fields?["code"] else {
        // 0.12 sends no code.
        self = [Self.noSocket, Self.noListener].first { $0.reason == reason } ?? Problem(reason, remedy: remedy)
        return
      }
      self.init(reason, remedy: remedy, code: Code(rawValue: code) ?? .other)
    }

    fileprivate func encode(into writer: inout JSONWriter) {
      writer.member("code", code.rawValue)
      writer.member("reason", reason)
      writer.member("remedy", remedy)
    }
  }

  /// The calls of one kind that have ended in one way, since the start of the process.
  package struct Tally: Hashable, Sendable {
    package let kind: String
    package let status: String
    package var count: Int64 = 0
    package var milliseconds: Int64 = 0

    package init(kind: String, status: String) {
      self.kind = kind
      self.status = status
    }
  }

  /// An event whose last call has failed.
  package struct Failure: Hashable, Sendable {
    package let sequence: UInt64
    package let tries: Int
    package let reason: String

    package init(sequence: UInt64, tries: Int, reason: String) {
      self.sequence = sequence
      self.tries = tries
      self.reason = reason
    }
  }

  /// A callback reports at least this often, because a member that has taken over its subscription lacks the last report.
  package static let intervalMilliseconds: Int64 = 3_000

  package let socket: String
  /// Why events do not reach the server.
  package var calls: Problem?
  /// Why blobs of the server may have no lease.
  package var listing: Problem?
  /// Why the folder of `disk` is not measured.
  package var disk: Problem?
  /// What the last list had that was passed over, although its blobs have their leases.
  package var remarks: [Problem] = []
  /// The size of the cache's blobs in the server's latest complete list. Only `line` carries it.
  package var listedBytes: Int64?
  package var tallies: [Tally] = []
  /// The oldest ones.
  package var failures: [Failure] = []

  package init(socket: String) { self.socket = socket }

  package init?(fields: JSONValue?) {
    guard case .text(let socket)? = fields?["socket"] else { return nil }
    self.socket = socket
    calls = Problem(fields: fields?["calls"])
    listing = Problem(fields: fields?["listing"])
    disk = Problem(fields: fields?["disk"])
    if case .integer(let bytes)? = fields?["listed"] { listedBytes = bytes }
    func elements(_ name: String) -> [JSONValue] { if case .array(let all)? = fields?[name] { all } else { [] } }
    remarks = elements("remarks").compactMap { Problem(fields: $0) }
    for one in elements("tallies") {
      guard case .text(let kind)? = one["kind"], case .text(let status)? = one["status"] else { continue }
      guard case .integer(let count)? = one["count"], case .integer(let time)? = one["milliseconds"] else { continue }
      var tally = Tally(kind: kind, status: status)
      tally.count = count
      tally.milliseconds = time
      tallies.append(tally)
    }
    for one in elements("failures") {
      guard case .integer(let sequence)? = one["seq"], case .integer(let tries)? = one["tries"] else { continue }
      guard case .text(let reason)? = one["reason"] else { continue }
      failures.append(Failure(sequence: UInt64(clamping: sequence), tries: Int(clamping: tries), reason: reason))
    }
  }

  /// The same for all caches whose callbacks have one socket on one machine.
  package func server(ofSubscriber name: String) -> String { "\(socket) @\(SubscriberRole(name).machine ?? "")" }

  package func encode(into writer: inout JSONWriter) {
    writer.member("socket", socket)
    if let calls { writer.object("calls") { calls.encode(into: &$0) } }
    if let listing { writer.object("listing") { listing.encode(into: &$0) } }
    if let disk { writer.object("disk") { disk.encode(into: &$0) } }
    writer.array("remarks") { writer in for remark in remarks { writer.object { remark.encode(into: &$0) } } }
    writer.array("tallies") { writer in
      for tally in tallies {
        writer.object { writer in
          writer.member("kind", tally.kind)
          writer.member("status", tally.status)
          writer.member("count", tally.count)
          writer.member("milliseconds", tally.milliseconds)
        }
      }
    }
    writer.array("failures") { writer in
      for failure in failures {
        writer.object { writer in
          writer.member("seq", failure.sequence)
          writer.member("tries", failure.tries)
          writer.member("reason", failure.reason)
        }
      }
    }
  }

  /// The subscriber's request.
  package var line: String {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "stat")
      writer.object("callback") { writer in
        encode(into: &writer)
        if let listedBytes { writer.member("listed", listedBytes) }
      }
    }
    return String(decoding: writer.bytes, as: UTF8.self)
  }
}

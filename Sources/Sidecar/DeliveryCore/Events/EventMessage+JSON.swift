import Primitives
import SidecarCore
import TextFormats

extension EventMessage {
  /// Appends the lines of this message, each with its LF and at most `Limits.maxEventLineBytes` long. Longer batches
  /// are split.
  package func encodeLines(into bytes: inout [UInt8]) {
    switch self {
    case .evictBatch(let events): Self.encodeBatch(events, into: &bytes)
    default:
      var writer = JSONWriter(reserving: 256)
      writer.object { encodeFields(into: &$0) }
      writer.endLine()
      bytes.append(contentsOf: writer.bytes)
    }
  }

  package var bytes: [UInt8] {
    var bytes: [UInt8] = []
    encodeLines(into: &bytes)
    return bytes
  }

  package var line: String { String(decoding: bytes, as: UTF8.self) }

  private func encodeFields(into writer: inout JSONWriter) {
    switch self {
    case .hello(let hello):
      writer.member("t", "hello")
      writer.member("v", hello.version)
      writer.member("node", hello.node)
      writer.member("epoch", String(hello.epoch, radix: 16))
      writer.member("first", hello.first)
      writer.member("head", hello.head)
      writer.member("acked", hello.acknowledged)
      writer.member("caps", texts: hello.capabilities)
      if !hello.warnings.isEmpty { writer.member("warnings", texts: hello.warnings) }
    case .evict(let event):
      writer.member("t", "evict")
      event.encodeFields(into: &writer)
      writer.refs(event.refs)
    case .evictBatch: preconditionFailure("a batch is encoded by encodeBatch")
    case .cancel(let sequence, let of, let entry, let generation, let requestedAt, let refs):
      writer.member("t", "cancel")
      writer.member("seq", sequence)
      writer.member("of", of)
      writer.member("cache", entry.cache)
      writer.key(entry.key)
      writer.member("gen", generation)
      if let requestedAt {
        writer.member("why", EvictionReason.deleted.text)
        writer.member("used", timestamp: requestedAt)
        writer.refs(refs)
      }
    case .notice(let sequence, let notice, let stamp):
      notice.encodeFields(sequence, into: &writer)
      stamp?.encodeFields(into: &writer)
    case .heartbeat(let head, let acknowledged):
      writer.member("t", "hb")
      writer.member("head", head)
      writer.member("acked", acknowledged)
    case .gap(let first):
      writer.member("t", "gap")
      writer.member("first", first)
    case .ok(let accepted):
      writer.member("t", "ok")
      accepted.encodeFields(into: &writer)
    case .failure(let refused):
      writer.member("t", "err")
      refused.encodeFields(into: &writer)
    }
  }

  /// Fills each line with as many events as fit.
  private static func encodeBatch(_ events: [EvictEvent], into bytes: inout [UInt8]) {
    let frameBytes = #"{"t":"evict","items":[]}"#.utf8.count + 1
    // The writer holds all events with commas between them. Each line takes a slice.
    var writer = JSONWriter(reserving: events.count * 256)
    var start = 0
    func endLine(at end: Int) {
      guard end > start else { return }
      bytes.append(contentsOf: #"{"t":"evict","items":["#.utf8)
      bytes.append(contentsOf: writer.bytes[start..<end])
      bytes.append(contentsOf: "]}\n".utf8)
      start = end + 1
    }
    for event in events {
      let end = writer.bytes.count
      writer.object { writer in
        event.encodeFields(into: &writer)
        writer.refs(event.refs)
      }
      if writer.bytes.count - start + frameBytes > Limits.maxEventLineBytes { endLine(at: end) }
    }
    endLine(at: writer.bytes.count)
  }
}

extension EngineNotice {
  fileprivate func encodeFields(_ sequence: UInt64, into writer: inout JSONWriter) {
    switch self {
    case .pipelineCancel(let id, let by, let note):
      writer.member("t", "pipeline-cancel")
      writer.member("seq", sequence)
      writer.member("id", id)
      writer.member("by", by)
      writer.member("note", note)
    case .confirmTimeout(let id, let after):
      writer.member("t", "confirm-timeout")
      writer.member("seq", sequence)
      writer.member("id", id)
      writer.member("after", DurationText.text(milliseconds: after))
    case .confirmResolved(let id, let decision, let by, let note):
      writer.member("t", "confirm-resolved")
      writer.member("seq", sequence)
      writer.member("id", id)
      writer.member("decision", decision.text)
      writer.member("by", by)
      writer.member("note", note)
    case .service(let name, let id, let isUp):
      writer.member("t", "service")
      writer.member("seq", sequence)
      writer.member("name", name)
      writer.member("id", id)
      writer.member("event", isUp ? "up" : "down")
    }
  }
}

extension NoticeStamp {
  fileprivate func encodeFields(into writer: inout JSONWriter) {
    writer.member("time", timestamp: timeMilliseconds)
    if let opening { writer.member("opening", opening) }
    if let pipeline { writer.member("pipeline", pipeline) }
  }
}

extension JSONWriter {
  /// With six bytes for each one that needs an escape, an event still fits its line.
  private static let maxRefsBytes: Int = 8 << 10

  /// Leaves out refs that do not fit into a line, or are not text. The callback then asks for them.
  fileprivate mutating func refs(_ refs: [Bytes]?) {
    guard let refs, refs.reduce(0, { $0 + $1.count + 1 }) <= Self.maxRefsBytes else { return }
    let texts: [String] = refs.compactMap(\.text)
    if texts.count == refs.count { member("refs", texts: texts) }
  }
}

extension EvictEvent {
  /// The body of `POST /evict`.
  package var body: [UInt8] {
    var writer: JSONWriter = JSONWriter(reserving: 256)
    writer.object { writer in
      writer.member("t", "evict")
      encodeFields(into: &writer)
    }
    return writer.bytes
  }

  /// The same for the cancel of an eviction on request, which is that eviction to a server.
  package static func body(ofRequest sequence: UInt64, _ entry: EntryName, generation: UInt64, atMilliseconds: Int64)
    -> [UInt8]
  {
    var writer: JSONWriter = JSONWriter()
    writer.object { writer in
      writer.member("t", "evict")
      writer.member("seq", sequence)
      writer.member("cache", entry.cache)
      writer.key(entry.key)
      writer.member("gen", generation)
      writer.member("why", EvictionReason.deleted.text)
      writer.member("used", timestamp: atMilliseconds)
    }
    return writer.bytes
  }

  fileprivate func encodeFields(into writer: inout JSONWriter) {
    writer.member("seq", sequence)
    writer.member("cache", entry.cache)
    writer.key(entry.key)
    writer.member("gen", generation)
    writer.member("why", reason.text)
    writer.member("size", sizeBytes)
    writer.member("idle", idleMilliseconds / 1_000)
    writer.member("registered", timestamp: registeredAtMilliseconds)
    writer.member("used", timestamp: lastUseMilliseconds)
    writer.member("try", attempt)
    if isDeletedByCache { writer.member("gone", true) }
  }
}

extension EventMessage.Accepted {
  fileprivate func encodeFields(into writer: inout JSONWriter) {
    switch self {
    case .acknowledged(let floor):
      writer.member("op", "ack")
      writer.member("acked", floor)
    case .one(let op, let sequence, let after):
      writer.member("op", op)
      writer.member("seq", sequence)
      if let after { writer.member("after", DurationText.text(milliseconds: after)) }
    case .plain(let op): writer.member("op", op)
    case .kicked(let count):
      writer.member("op", "kick")
      writer.member("events", count)
    case .statistics(let statistics): statistics.encodeFields(into: &writer)
    case .sampled(let statistics, let live):
      statistics.encodeFields(into: &writer)
      writer.array("live") { writer in
        for key in live { writer.object { $0.key(key) } }
      }
    }
  }
}

extension SubscriberStatistics {
  fileprivate func encodeFields(into writer: inout JSONWriter) {
    writer.member("op", "stat")
    writer.member("name", name)
    writer.member("head", head)
    writer.member("acked", acknowledged)
    writer.member("lag", lag)
    writer.member("unacked", unacknowledged)
    writer.member("parked", parked)
    writer.member("redelivered", redelivered)
    writer.member("paused", isPaused)
    if let floorBytes { writer.member("floor", floorBytes) }
    if !warnings.isEmpty { writer.member("warnings", texts: warnings) }
  }
}

extension EventMessage.Refused {
  /// Longer lists are truncated so that the line stays within its limit.
  private static let maxStaleShown = 500

  fileprivate func encodeFields(into writer: inout JSONWriter) {
    writer.member("code", code.rawValue)
    writer.member("msg", message)
    if stale.count == 1 {
      stale[0].encodeFields(into: &writer)
    } else if !stale.isEmpty {
      writer.array("items") { writer in
        for event in stale.prefix(Self.maxStaleShown) { writer.object { event.encodeFields(into: &$0) } }
      }
    }
  }
}

extension EventMessage.StaleEvent {
  fileprivate func encodeFields(into writer: inout JSONWriter) {
    writer.member("seq", sequence)
    if let livingGeneration { writer.member("gen", livingGeneration) }
  }
}

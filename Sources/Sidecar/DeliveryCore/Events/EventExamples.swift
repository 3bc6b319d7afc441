import Primitives
import SidecarCore

/// One example of each line on the event stream. They are used to describe the stream, and to check that requests
/// written for an older sidecar are still understood.
package enum EventExamples {
  /// Requests of subscribers: every op with each of its fields and forms, and the parsed result.
  package static let requests: [(line: String, op: SubscriberOp)] =
    subscriptions + [
      (#"{"op":"ack","to":9}"#, .acknowledge(.through(9), blobIsGone: false)),
      (#"{"op":"ack","to":9,"gone":true}"#, .acknowledge(.through(9), blobIsGone: true)),
      (#"{"op":"ack","seq":7}"#, .acknowledge(.only([7]), blobIsGone: false)),
      (#"{"op":"ack","seqs":[7,9]}"#, .acknowledge(.only([7, 9]), blobIsGone: false)),
      ("ack to 9", .acknowledge(.through(9), blobIsGone: false)),
      ("ack to 9 gone", .acknowledge(.through(9), blobIsGone: true)),
      ("ack 7", .acknowledge(.only([7]), blobIsGone: false)),
      ("ack 7 9", .acknowledge(.only([7, 9]), blobIsGone: false)),
      ("ack 7 9 gone", .acknowledge(.only([7, 9]), blobIsGone: true)),
      (#"{"op":"nak","seq":7}"#, .nak(7, afterMilliseconds: nil)), ("nak 7", .nak(7, afterMilliseconds: nil)),
      (#"{"op":"nak","seq":7,"after":"30s"}"#, .nak(7, afterMilliseconds: 30_000)),
      ("nak 7 30s", .nak(7, afterMilliseconds: 30_000)),
      (#"{"op":"wip","seq":7}"#, .working(7)), ("wip 7", .working(7)),
      (#"{"op":"keep","seq":7}"#, .keep(7, ttlMilliseconds: nil)), ("keep 7", .keep(7, ttlMilliseconds: nil)),
      (#"{"op":"keep","seq":7,"ttl":"1h"}"#, .keep(7, ttlMilliseconds: 3_600_000)),
      ("keep 7 1h", .keep(7, ttlMilliseconds: 3_600_000)),
      (#"{"op":"term","seq":7}"#, .terminate(7, why: "")), ("term 7", .terminate(7, why: "")),
      (#"{"op":"term","seq":7,"why":"no disk"}"#, .terminate(7, why: "no disk")),
      ("term 7 no disk", .terminate(7, why: "no disk")),
      (#"{"op":"stat"}"#, .stat), ("stat", .stat), (#"{"op":"pause"}"#, .pause), ("pause", .pause),
      (#"{"op":"resume"}"#, .resume), ("resume", .resume), (#"{"op":"kick"}"#, .kick), ("kick", .kick),
      (#"{"op":"unsub"}"#, .unsubscribe(forget: false)), ("unsub", .unsubscribe(forget: false)),
      (#"{"op":"unsub","forget":true}"#, .unsubscribe(forget: true)), ("unsub forget", .unsubscribe(forget: true)),
    ]

  private static let subscriptions: [(line: String, op: SubscriberOp)] = {
    let fields: [(name: String, value: String, json: String, set: (inout Subscription) -> Void)] = [
      ("cache", "c", #""c""#, { $0.cache = "c" }), ("inflight", "9", "9", { $0.inflight = 9 }),
      ("batch", "9", "9", { $0.batch = 9 }), ("ackwait", "9s", #""9s""#, { $0.ackWaitMilliseconds = 9_000 }),
      ("from", "now", #""now""#, { $0.start = .now }), ("from", "oldest", #""oldest""#, { $0.start = .oldest }),
      ("services", "true", "true", { $0.wantsServices = true }),
      (
        "kinds", "service,confirm-timeout", #""service,confirm-timeout""#,
        { $0.chosenKinds = [.service, .confirmTimeout] }
      ),
      ("expire", "9s", #""9s""#, { $0.expireMilliseconds = 9_000 }),
    ]
    let plain = SubscriberOp.subscribe(Subscription(name: "me"))
    var several = Subscription(name: "me")
    for field in fields[...2] { field.set(&several) }
    return [
      (#"{"op":"sub","name":"me"}"#, plain), ("sub me", plain),
      (#"{"op":"sub","name":"me","cache":"c","inflight":9,"batch":9}"#, .subscribe(several)),
      ("sub me cache=c inflight=9 batch=9", .subscribe(several)),
    ]
      + fields.flatMap { field -> [(line: String, op: SubscriberOp)] in
        var subscription = Subscription(name: "me")
        field.set(&subscription)
        return [
          (#"{"op":"sub","name":"me","\#(field.name)":\#(field.json)}"#, .subscribe(subscription)),
          ("sub me \(field.name)=\(field.value)", .subscribe(subscription)),
        ]
      }
  }()

  /// The requests that are still parsed as intended: all of them, unless an op or a field was removed.
  package static var understoodRequests: [(line: String, op: SubscriberOp)] {
    requests.filter { (try? SubscriberOp(parsingLine: $0.line.utf8)) == $0.op }
  }

  /// Messages from the server.
  package static let messages: [EventMessage] =
    Array(sequence(first: .hello(.init(node: "n", epoch: 1, first: 1, head: 9, acknowledged: 7)), next: following))
    + EvictionReason.allCases.map { .evict(eviction($0, key: Bytes([0xff]))) }
    + EventErrorCode.allCases.map { .refused($0, "why") }
    + [
      .failure(.init(.stale, "why", stale: [stale, stale])),
      .notice(sequence: 8, .confirmResolved(id: "i", decision: .rejected, by: "ada", note: "why"), outcomeStamp),
      .notice(sequence: 8, .service(name: "s", id: "i", isUp: false), stamp),
    ]

  /// One message of each kind, in a chain, so that a kind without an example does not compile.
  private static func following(_ message: EventMessage) -> EventMessage? {
    switch message {
    case .hello: .evict(eviction(.expired, key: "k"))
    case .evict: .evictBatch([eviction(.expired, key: "k")])
    case .evictBatch: .cancel(sequence: 8, of: 7, EntryName(cache: "c", key: "k"), generation: 2)
    case .cancel(let sequence, let of, let entry, let generation, nil, _):
      .cancel(sequence: sequence, of: of, entry, generation: generation, requestedAtMilliseconds: 0)
    case .cancel: .notice(sequence: 8, .pipelineCancel(id: "i", by: "ada", note: "why"), stamp)
    case .notice(_, .pipelineCancel, _):
      .notice(sequence: 8, .confirmTimeout(id: "i", afterMilliseconds: 1_000), outcomeStamp)
    case .notice(_, .confirmTimeout, _):
      .notice(sequence: 8, .confirmResolved(id: "i", decision: .approved, by: "ada", note: "why"), outcomeStamp)
    case .notice(_, .confirmResolved, _): .notice(sequence: 8, .service(name: "s", id: "i", isUp: true), stamp)
    case .notice(_, .service, _): .heartbeat(head: 9, acknowledged: 7)
    case .heartbeat: .gap(first: 7)
    case .gap: .ok(.acknowledged(floor: 7))
    case .ok(.acknowledged): .ok(.one(op: "nak", sequence: 7, afterMilliseconds: 1_000))
    case .ok(.one): .ok(.plain(op: "pause"))
    case .ok(.plain): .ok(.kicked(count: 1))
    case .ok(.kicked): .ok(.statistics(statistics))
    case .ok(.statistics): .ok(.sampled(statistics, live: ["k"]))
    case .ok(.sampled): .failure(.init(.stale, "why", stale: [stale]))
    case .failure: nil
    }
  }

  private static let statistics = SubscriberStatistics(
    name: "me", isConnected: true, isPaused: false, head: 9, acknowledged: 7, unacknowledged: 1, parked: 0,
    redelivered: 0)

  private static let stamp = NoticeStamp(timeMilliseconds: 0)
  private static let outcomeStamp = NoticeStamp(timeMilliseconds: 0, opening: 5, pipeline: "p")

  private static let stale = EventMessage.StaleEvent(sequence: 7, livingGeneration: 2)

  private static func eviction(_ reason: EvictionReason, key: Bytes) -> EvictEvent {
    EvictEvent(
      sequence: 7, entry: EntryName(cache: "c", key: key), generation: 1, reason: reason, sizeBytes: 1,
      idleMilliseconds: 1_000, registeredAtMilliseconds: 0, lastUseMilliseconds: 0, attempt: 1)
  }
}

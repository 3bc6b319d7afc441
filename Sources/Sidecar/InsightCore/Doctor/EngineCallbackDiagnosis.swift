import DeliveryCore
import Primitives

/// Whether the events of a CI engine reach the server of one callback.
struct EngineCallbackDiagnosis {
  let checkup: Checkup
  let subscriber: Checkup.Subscriber

  /// Events that wait for longer without a known cause get a note.
  private static let slowMilliseconds: Int64 = 2_000
  /// Another sidecar of an etcd does not tell how its calls fare. Events that wait for longer there count as a fault.
  private static let stuckMilliseconds: Int64 = 15_000

  /// Nil for a temporary sidecar that has gone, whose name ends by itself.
  var finding: Finding? {
    guard subscriber.isConnected || !subscriber.expires else { return nil }
    return (subscriber.isConnected ? connected : absent).about(subscriber.name)
  }

  private var name: CallbackName? { SubscriberRole(subscriber.name).callback }
  private var events: EventBacklog { subscriber.events ?? EventBacklog() }
  private var hasEvents: Bool { events.cancels + events.others > 0 || !events.isWhole }
  private var waitedMilliseconds: Int64? { events.oldestMilliseconds.map { max(0, checkup.wallMilliseconds - $0) } }
  private var isSlow: Bool { waitedMilliseconds ?? 0 > Self.slowMilliseconds }

  private var owed: String {
    guard subscriber.events != nil else { return "the waiting events could not be counted" }
    let count = events.cancels + events.others
    guard count > 0 else { return events.isWhole ? "no event waits" : "the store keeps old events for it" }
    let parts = [(events.cancels, "cancel"), (events.others, "confirmation")].filter { $0.0 > 0 }
    let what = (events.isWhole ? "" : "at least ") + parts.map { Figures.count($0, $1) }.joined(separator: " and ")
    let time = waitedMilliseconds.map { Figures.duration(seconds: Double($0) / 1_000) }
    if count == 1 { return "\(what) waits" + (time.map { " for \($0)" } ?? "") }
    return "\(what) wait" + (time.map { ", the oldest for \($0)" } ?? "")
  }

  private var connected: Finding {
    if let silence = subscriber.silence {
      return Finding(
        hasEvents ? .fault(.failingCallback) : .note, .listeners, "\(silence.text); \(owed)", remedy: silence.remedy)
    }
    let state = "\(subscriber.name) \(subscriber.callback.map { "calls \($0.socket)" } ?? "is connected")"
    guard let problem = subscriber.callback?.calls else {
      guard isSlow else { return Finding(.well, .listeners, "\(state); \(owed)") }
      return Finding(.note, .listeners, "\(state); \(owed)", remedy: "see the server's log to find out what delays it")
    }
    // The finding of the cache says whether this machine needs the server.
    let isLeftToCache = problem.isAbsence && name?.cache != nil && !hasEvents
    return Finding(
      isLeftToCache ? .note : .fault(.failingCallback), .listeners, "\(state), but \(problem.reason); \(owed)",
      remedy: problem.remedy)
  }

  private var absent: Finding {
    if subscriber.isElsewhere, let sidecar = subscriber.sidecar {
      let text = "\(subscriber.name) has connected to \(sidecar); \(owed)"
      guard isSlow else { return Finding(.well, .listeners, text) }
      let isStuck = waitedMilliseconds ?? 0 > Self.stuckMilliseconds
      return Finding(
        isStuck ? .fault(.failingCallback) : .note, .listeners, text,
        remedy: "run `leasehold doctor` on that sidecar's machine")
    }
    return Finding(
      hasEvents ? .fault(.absentSubscriber) : .note, .listeners, "\(subscriber.name) is not connected; \(owed)",
      remedy:
        "start the sidecar \(name?.machine ?? "") again; if it is gone for good, run `leasehold forget \(subscriber.name)`"
    )
  }
}

extension Checkup.Subscriber {
  private static let silentMilliseconds = 5 * CallbackReport.intervalMilliseconds

  var isTrial: Bool { SubscriberRole(name).isTrial }
  /// Whether it takes its evictions now.
  var isAtWork: Bool { isConnected && callback?.calls == nil && !isTrial }

  /// Nil unless this is a callback whose sidecar has stopped reporting, although its connection is open.
  package var silence: (text: String, remedy: String)? {
    guard isConnected, let age = callbackAgeMilliseconds, age > Self.silentMilliseconds else { return nil }
    return (
      "the sidecar of \(name) has been silent for \(Figures.duration(seconds: Double(age) / 1_000))",
      "check whether the sidecar \(SubscriberRole(name).callback?.machine ?? name) hangs or is cut off, and restart it"
    )
  }
}

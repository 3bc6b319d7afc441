import DeliveryCore
import InsightCore
import ServerMetrics

/// The metrics of the callbacks that this sidecar serves, or that nobody serves.
struct CallbackMetrics {
  private struct Callback {
    let labels: MetricsText.Labels
    let isFailing: Bool
    let tallies: [CallbackReport.Tally]
    let events: EventBacklog?
  }

  private var callbacks: [Callback] = []

  init(_ checkup: Checkup, _ findings: [Finding]) {
    let failing = Set(findings.filter { $0.mark == .fault }.compactMap(\.subscriber))
    var all = checkup.caches.flatMap(\.subscribers) + checkup.listeners.callbacks
    all.removeAll { !$0.isConnected && $0.isElsewhere && $0.sidecar != nil }
    all += checkup.caches.flatMap(\.waitingCallbacks.keys).sorted().map {
      Checkup.Subscriber(name: $0, isConnected: false)
    }
    var seen: Set<String> = []
    for subscriber in all where seen.insert(subscriber.name).inserted {
      guard let name = SubscriberRole(subscriber.name).callback else { continue }
      callbacks.append(
        Callback(
          labels: [("cache", name.cache ?? ""), ("machine", name.machine), ("subscriber", subscriber.name)],
          isFailing: failing.contains(subscriber.name),
          tallies: subscriber.isConnected ? subscriber.callback?.tallies ?? [] : [], events: subscriber.events))
    }
  }

  var text: String {
    var text = MetricsText()
    text.family(
      "leasehold_callback_failing", "gauge",
      "1 while `leasehold doctor` has a fault for the callback of this `cache` and `machine`. For a CI engine, `cache` is empty."
    )
    for callback in callbacks { text.sample(callback.labels, callback.isFailing ? 1 : 0) }
    text.family("leasehold_callback_waiting_events", "gauge", "Cancels and confirmations that wait for the callback.")
    for callback in callbacks {
      if let events = callback.events { text.sample(callback.labels, events.cancels + events.others) }
    }
    let tallies = callbacks.flatMap { callback in
      callback.tallies.map { (labels: callback.labels + [("kind", $0.kind), ("status", $0.status)], tally: $0) }
    }
    text.family(
      "leasehold_callback_calls_total", "counter",
      "Calls to a server, by `kind` and `status`: that of the answer, `refused`, `timeout` or `broken`.")
    for (labels, tally) in tallies { text.sample(labels, tally.count) }
    text.family(
      "leasehold_callback_call_seconds_total", "counter",
      "The time that the calls to a server have taken, by `kind` and `status`.")
    for (labels, tally) in tallies { text.sample(labels, secondsOfMilliseconds: tally.milliseconds) }
    return text.text
  }
}

import Synchronization

/// All metrics of a process that are counted by instruments, and their exposition as text.
///
/// Requests for the same name and labels return the same instrument. Requesting a name as another kind is a programming
/// error.
package final class MetricsRegistry: Sendable {
  package typealias Labels = MetricsText.Labels

  private enum Instrument: Sendable {
    case counter(MetricCounter)
    case gauge(MetricGauge)
    case histogram(MetricHistogram)
    /// Read when scraped; nothing is printed for nil.
    case computed(@Sendable () -> Double?)
  }

  private enum Kind: String {
    case counter, gauge, histogram
  }

  private struct Family {
    var kind: Kind
    var help: String
    var instruments: [(labels: String, instrument: Instrument)] = []
    /// Positions in `instruments` by labels: some families have a thousand.
    private var places: [String: Int] = [:]

    init(kind: Kind, help: String) {
      self.kind = kind
      self.help = help
    }

    func instrument(_ labels: String) -> Instrument? { places[labels].map { instruments[$0].instrument } }

    mutating func set(_ instrument: Instrument, for labels: String) {
      if let place = places[labels] {
        instruments[place].instrument = instrument
      } else {
        places[labels] = instruments.count
        instruments.append((labels, instrument))
      }
    }
  }

  private let families = Mutex<[String: Family]>([:])
  private let refreshes = Mutex<[@Sendable () -> Void]>([])

  package init() {}

  /// Registers a function that runs before each scrape, for instruments whose values are counted elsewhere.
  package func onScrape(_ refresh: @escaping @Sendable () -> Void) { refreshes.withLock { $0.append(refresh) } }

  package func counter(_ name: String, _ help: String, labels: Labels = []) -> MetricCounter {
    let made = instrument(name, help, .counter, labels) { .counter(MetricCounter()) }
    guard case .counter(let counter) = made else { preconditionFailure("\(name) is not a counter held by its user") }
    return counter
  }

  package func gauge(_ name: String, _ help: String, labels: Labels = []) -> MetricGauge {
    let made = instrument(name, help, .gauge, labels) { .gauge(MetricGauge()) }
    guard case .gauge(let gauge) = made else { preconditionFailure("\(name) is not a gauge held by its user") }
    return gauge
  }

  package func histogram(
    _ name: String, _ help: String, upperBounds: [Double] = MetricHistogram.customaryBounds, labels: Labels = []
  ) -> MetricHistogram {
    let made = instrument(name, help, .histogram, labels) { .histogram(MetricHistogram(upperBounds: upperBounds)) }
    guard case .histogram(let histogram) = made else { preconditionFailure("\(name) is not a histogram") }
    return histogram
  }

  /// A gauge whose value is computed when scraped. A second one under the same name and labels replaces the first.
  package func computedGauge(
    _ name: String, _ help: String, labels: Labels = [], _ read: @escaping @Sendable () -> Double?
  ) {
    compute(name, help, .gauge, labels, read)
  }

  /// A counter whose value is read when scraped.
  package func computedCounter(
    _ name: String, _ help: String, labels: Labels = [], _ read: @escaping @Sendable () -> Double?
  ) {
    compute(name, help, .counter, labels, read)
  }

  private func compute(
    _ name: String, _ help: String, _ kind: Kind, _ labels: Labels, _ read: @escaping @Sendable () -> Double?
  ) {
    let text = MetricsText.list(labels)
    families.withLock { families in
      let known = families[name]?.kind ?? kind
      precondition(known == kind, "\(name) is a \(known)")
      families[name, default: Family(kind: kind, help: help)].set(.computed(read), for: text)
    }
  }

  private func instrument(
    _ name: String, _ help: String, _ kind: Kind, _ labels: Labels, make: () -> Instrument
  ) -> Instrument {
    let text = MetricsText.list(labels)
    return families.withLock { families in
      let known = families[name]?.kind ?? kind
      precondition(known == kind, "\(name) is a \(known)")
      if let present = families[name]?.instrument(text) { return present }
      let made = make()
      families[name, default: Family(kind: kind, help: help)].set(made, for: text)
      return made
    }
  }

  /// All families, sorted by name.
  package func exposition() -> String {
    for refresh in refreshes.withLock({ $0 }) { refresh() }
    // Computed values may take other locks, so they are read outside this one.
    let families = families.withLock { $0 }
    var text = MetricsText()
    for (name, family) in families.sorted(by: { $0.key < $1.key }) {
      text.family(name, family.kind.rawValue, family.help)
      for (labels, instrument) in family.instruments {
        switch instrument {
        case .counter(let counter): text.line(name, labels, "\(counter.value)")
        case .gauge(let gauge): text.line(name, labels, MetricsText.number(gauge.value))
        case .computed(let read): if let value = read() { text.line(name, labels, MetricsText.number(value)) }
        case .histogram(let histogram): text.histogram(name, labels, histogram.snapshot)
        }
      }
    }
    return text.text
  }
}

/// Writes metric families in Prometheus' text format (0.0.4), each followed by its samples.
package struct MetricsText: Sendable {
  package typealias Labels = [(name: String, value: String)]

  package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

  package private(set) var text = ""
  private var name = ""

  package init() {}

  package mutating func family(_ name: String, _ kind: String, _ help: String) {
    self.name = name
    text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"
  }

  /// Writes a sample of the last family.
  package mutating func sample(_ labels: Labels, _ value: Int64) { line(name, Self.list(labels), "\(value)") }

  package mutating func sample(_ labels: Labels, secondsOfMilliseconds time: Int64) {
    line(name, Self.list(labels), Self.number(Double(time) / 1_000))
  }

  package mutating func histogram(_ name: String, _ labels: Labels, _ histogram: Histogram) {
    self.histogram(name, Self.list(labels), histogram)
  }

  // MARK: - With labels that are already text

  mutating func line(_ name: String, _ labels: String, _ value: String) {
    text += labels.isEmpty ? "\(name) \(value)\n" : "\(name){\(labels)} \(value)\n"
  }

  mutating func histogram(_ name: String, _ labels: String, _ histogram: Histogram) {
    let separator = labels.isEmpty ? "" : ","
    var cumulative = 0
    for (bound, count) in zip(histogram.bounds.map(Self.number) + ["+Inf"], histogram.counts) {
      cumulative += count
      line("\(name)_bucket", "\(labels)\(separator)le=\"\(bound)\"", "\(cumulative)")
    }
    line("\(name)_sum", labels, Self.number(histogram.sum))
    line("\(name)_count", labels, "\(cumulative)")
  }

  static func list(_ labels: Labels) -> String {
    labels.map { "\($0.name)=\"\(escaped($0.value))\"" }.joined(separator: ",")
  }

  private static func escaped(_ value: String) -> String {
    var text = ""
    for character in value {
      switch character {
      case "\\": text += "\\\\"
      case "\"": text += "\\\""
      case "\n": text += "\\n"
      default: text.append(character)
      }
    }
    return text
  }

  /// Prints whole numbers without a fraction, as most readers expect counts.
  static func number(_ value: Double) -> String {
    if value.magnitude < 9e15, value == value.rounded() { return "\(Int64(value))" }
    if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
    return value.isNaN ? "NaN" : "\(value)"
  }
}

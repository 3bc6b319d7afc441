import Primitives

/// Checks the fields of a subscription in any notation: JSON, short form, HTTP query.
package struct SubscriptionBuilder {
  package static let fields = ["cache", "inflight", "batch", "ackwait", "from", "services", "kinds", "expire"]
  private static let maxWarnings = 8

  private var subscription: Subscription
  private let code: EventErrorCode

  /// `code` is the error code for a wrong field.
  package init(name: String, code: EventErrorCode) {
    subscription = Subscription(name: name)
    self.code = code
  }

  package mutating func set(_ field: String, _ value: String) throws(OpFailure) {
    switch field {
    case "cache":
      guard !value.isEmpty, !value.contains("/") else { throw OpFailure(code, "cache: not a valid cache name") }
      subscription.cache = value
    case "inflight": subscription.inflight = try number(field, value, Subscription.inflightRange)
    case "batch": subscription.batch = try number(field, value, 0...Subscription.batchRange.upperBound)
    case "ackwait":
      guard let wait = DurationText.milliseconds(value), Subscription.ackWaitMillisecondsRange.contains(wait) else {
        throw OpFailure(code, "ackwait: not a valid duration from 100ms to 7d")
      }
      subscription.ackWaitMilliseconds = wait
    case "from":
      switch value {
      case "oldest": subscription.start = .oldest
      case "now": subscription.start = .now
      default: throw OpFailure(code, "from: neither oldest nor now")
      }
    case "services":
      guard let wanted = Bool(value) else { throw OpFailure(code, "services: neither true nor false") }
      subscription.wantsServices = wanted
    case "kinds": subscription.chosenKinds = try kinds(value)
    case "expire":
      guard let time = DurationText.milliseconds(value), Subscription.expireMillisecondsRange.contains(time) else {
        throw OpFailure(code, "expire: not a valid duration from 1s to 365d")
      }
      subscription.expireMilliseconds = time
    default: break
    }
  }

  /// An unknown option cannot be refused, because released subscribers may send any.
  package mutating func warn(ofUnknown options: [String], besides known: [String]) {
    let unknown = options.filter { !(Self.fields + known + ["name"]).contains($0) }
    for option in unknown.prefix(Self.maxWarnings) {
      subscription.warnings.append(
        "the option \(option.prefix(40)) is unknown, and is ignored; the options are \(Self.fields.joined(separator: ", "))"
      )
    }
  }

  private func kinds(_ text: String) throws(OpFailure) -> Set<EventKind> {
    var kinds: Set<EventKind> = []
    for word in text.split(separator: ",", omittingEmptySubsequences: false) {
      guard let kind = EventKind(rawValue: String(word)) else {
        let all = EventKind.allCases.map(\.rawValue).joined(separator: ", ")
        throw OpFailure(code, "kinds: \"\(word.prefix(40))\" is none of \(all)")
      }
      kinds.insert(kind)
    }
    return kinds
  }

  package func build() throws(OpFailure) -> Subscription {
    guard Subscription.isValidName(subscription.name) else {
      throw OpFailure(code, "name: 1 to \(Limits.maxSubscriberNameBytes) letters, digits and . _ - : @")
    }
    var result = subscription
    result.batch = max(result.batch, 1)
    return result
  }

  private func number(_ field: String, _ text: String, _ range: ClosedRange<Int>) throws(OpFailure) -> Int {
    guard let value = Int(text), range.contains(value) else {
      throw OpFailure(code, "\(field): not a number from \(range.lowerBound) to \(range.upperBound)")
    }
    return value
  }
}

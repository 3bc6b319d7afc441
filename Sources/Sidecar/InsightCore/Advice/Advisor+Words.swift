import Primitives
import SidecarCore

/// The sentences of an advice.
extension Advisor {
  private var presentTTL: String { Self.text(policy.ttlMilliseconds) }

  func tooLittleText(hits: Int64, observedMilliseconds: Int64) -> String {
    let observed = "\(Figures.count(hits, "hit")) in \(Self.text(observedMilliseconds))"
    let needed = "\(Self.leastHits) hits and \(Self.text(2 * policy.ttlMilliseconds))"
    let fact = if case .logs = source { "The logs have too few uses" } else { "Too little has been observed" }
    return "\(fact): \(observed). A TTL of \(presentTTL) can be judged after \(needed)."
  }

  static func roughText(sampledMisses: Int64) -> String {
    "These figures are rough: they rest on a sample with only \(Figures.count(sampledMisses)) of the rebuilds."
  }

  // MARK: The TTL

  func changeText(to option: Advice.Option, from present: Advice.Option) -> String {
    let change = Self.rebuilds(option.missesChange(from: present))
    return "With \(Self.text(option.ttlMilliseconds)) instead of \(presentTTL) you would have \(change), and a peak of "
      + "\(Self.amount(option.peak)) instead of \(Self.amount(present.peak))."
  }

  func ttlFitsText(present: Advice.Option, longest: Advice.Option?, hasRegrets: Bool) -> String {
    guard let longest else {
      return "The TTL of \(presentTTL) can be judged after \(Self.text(2 * policy.ttlMilliseconds))."
    }
    guard hasRegrets else { return "The TTL of \(presentTTL) fits: no evicted entry was asked for again." }
    guard longest.ttlMilliseconds > present.ttlMilliseconds else {
      return "No shorter TTL than \(presentTTL) is better. Longer ones can be judged later."
    }
    let change = Self.rebuilds(longest.missesChange(from: present))
    return "The TTL of \(presentTTL) fits: with \(Self.text(longest.ttlMilliseconds)) you would have \(change)."
  }

  // MARK: The space

  func heldText(present: Advice.Option) -> String {
    "The cache holds \(Self.amount(present.mean)) on average, and \(Self.amount(present.peak)) at its peak."
  }

  /// For a cache that no limit trims. Nil if the entries have no sizes.
  func limitText(present: Advice.Option, enough: Advice.Option?) -> String? {
    if case .limitElsewhere = room {
      return "These sizes are the sum of all machines. What the size limit costs on each of them is not known here."
    }
    if let limitBytes = present.limitBytes {
      return "The size limit of \(Figures.bytes(limitBytes)) is not reached with \(presentTTL)."
    }
    return enough?.limitBytes.map { "With \(presentTTL), a size limit of \(Figures.bytes($0)) would do." }
  }

  func limitFitsText(present: Advice.Option, unlimited: Advice.Option) -> String {
    "\(roomText) fits: with endless space you would have \(Self.rebuilds(unlimited.missesChange(from: present)))."
  }

  func tooSmallText(_ advice: Advice, present: Advice.Option, unlimited: Advice.Option) -> String {
    var sentences = ["\(roomText) causes \(Self.rebuilds(present.missesChange(from: unlimited))) than the TTL alone."]
    let twiceBytes = room.limit?.scaled(by: 2).highBytes
    if let twice = advice.sizes.first(where: { $0.limitBytes == twiceBytes }) {
      sentences.append("With twice the space you would have \(Self.rebuilds(twice.missesChange(from: present))).")
    } else if twiceBytes != nil {
      sentences.append(
        "What twice the space would save is not known: entries would still be evicted within their window.")
    }
    if let enoughBytes = advice.enoughBytes {
      sentences.append("A size limit of \(Figures.bytes(enoughBytes)) would do.")
    } else {
      sentences.append("How much space would do is not known, because the entries have no sizes.")
    }
    return sentences.joined(separator: " ")
  }

  private var roomText: String {
    switch room {
    case .limit(let limit): "The size limit of \(Figures.bytes(limit.highBytes))"
    case .disk(let limit?): "The space on the disk, about \(Figures.bytes(limit.highBytes)),"
    case .disk(nil), .unlimited, .limitElsewhere: "The space that the cache has had"
    }
  }

  // MARK: Figures

  /// Bytes, or entries if no sizes are known.
  private static func amount(_ amount: EntryAmount) -> String {
    amount.bytes > 0 ? Figures.bytes(amount.bytes) : Figures.count(amount.entries, "entry")
  }

  /// `3 % more rebuilds`; with a decimal below ten.
  private static func rebuilds(_ change: Double) -> String {
    let percent = abs(change) * 100
    guard percent >= 0.05 else { return "the same number of rebuilds" }
    var number = percent < 9.95 ? Figures.oneDecimal(percent) : Figures.count(Int64(nearest: percent))
    if number.hasSuffix(".0") { number.removeLast(2) }
    return "\(number) % \(change > 0 ? "more" : "fewer") rebuilds"
  }

  /// `14 days`, `1 hour`, `1 day 12 hours`
  package static func text(_ milliseconds: Int64) -> String {
    var rest = max(0, milliseconds / 1_000)
    var parts: [String] = []
    for (name, unit) in [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)] as [(String, Int64)] {
      let count = rest / unit
      rest %= unit
      if count > 0 { parts.append("\(count) \(name)\(count == 1 ? "" : "s")") }
      if parts.count == 2 || (!parts.isEmpty && count == 0) { break }
    }
    return parts.isEmpty ? "less than a second" : parts.joined(separator: " ")
  }
}

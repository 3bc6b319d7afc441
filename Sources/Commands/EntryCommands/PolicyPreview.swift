import InsightCore
import LeaseholdNodeAccess
import Primitives
import SidecarCore
import TextFormats

/// What `leasehold set` would do to a cache, added up over the answers of its sidecars to `POST …/preview`.
struct PolicyPreview {
  private var shortened = EntryAmount()
  private var due = EntryAmount()
  private var overLimit = EntryAmount()
  private var unpinned = EntryAmount()
  private var lostPins: [String] = []
  private var lostSizeParts: [String] = []
  /// The most time that an entry with a shorter TTL has left.
  private(set) var longestSeconds = 0.0

  mutating func add(_ effect: JSONValue) {
    shortened += Self.amount(effect["shortened"])
    due += Self.amount(effect["due"])
    overLimit += Self.amount(effect["over_limit"])
    unpinned += Self.amount(effect["unpinned"])
    lostPins += effect.texts("lost_pins").filter { !lostPins.contains($0) }
    lostSizeParts += effect.texts("lost_size").filter { !lostSizeParts.contains($0) }
    longestSeconds = max(longestSeconds, effect["longest_remaining"]?.seconds ?? 0)
  }

  /// A script that sets a size need not answer, because it may run when the disk is full.
  func needsConsent(hasPerson: Bool) -> Bool {
    let losesPins = !lostPins.isEmpty || unpinned.entries > 0
    if shortened.entries > 0 || losesPins { return true }
    return overLimit.entries > 0 && hasPerson
  }

  /// `share` is given if the figures are those of only one share of the cache.
  func sentences(share: String?) -> [String] {
    let part = share.map { " in the share \($0)" } ?? ""
    var sentences: [String] = []
    if !lostSizeParts.isEmpty {
      let parts = lostSizeParts.joined(separator: ";")
      sentences.append("The new size drops \(parts).")
    }
    if overLimit.entries > 0 { sentences.append("The new limit evicts \(Self.words(overLimit)) at once.") }
    if !lostPins.isEmpty {
      let rules = lostPins.map { "\($0);pin" }.joined(separator: "|")
      sentences.append("The new rules replace all others, and drop \(rules). To keep a pin rule, name it first.")
    }
    if unpinned.entries > 0 {
      sentences.append("Pins end for \(Self.words(unpinned))\(part), which can then be deleted.")
    }
    if shortened.entries > 0 {
      sentences.append(
        "\(Self.words(shortened))\(part) get a shorter TTL, and \(Self.words(due)) of them become due at once.")
    }
    return sentences
  }

  private static func amount(_ value: JSONValue?) -> EntryAmount {
    EntryAmount(entries: value?["entries"]?.whole ?? 0, bytes: value?["bytes"]?.whole ?? 0)
  }

  private static func words(_ amount: EntryAmount) -> String {
    "\(Figures.count(amount.entries, "entry")) (\(Figures.bytes(amount.bytes)))"
  }
}

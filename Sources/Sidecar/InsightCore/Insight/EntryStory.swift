import DeliveryCore
import Primitives
import SidecarCore
import TextFormats

/// The life of one entry: what the store says of it, and what the chronicle remembers. Times are in milliseconds since
/// 1970.
package struct EntryStory: Sendable {
  package enum State: String, Sendable {
    case live
    /// Its eviction waits for subscribers.
    case evicting
    case gone
    /// Neither the store nor the chronicle knows the key.
    case unknown
  }

  /// The entry as it is in the store.
  package struct Present: Sendable {
    package var record: EntryRecord
    /// Nil for an eviction that was stored without it.
    package var usedAt: Int64?
    package var deadline: Int64
    package var isPinned: Bool
    package var isHeld: Bool
    /// How much later it is due because reports were missing.
    package var keptMilliseconds: Int64 = 0
    /// Reports are missing now, so the entry does not age.
    package var isUnheard = false

    package init(record: EntryRecord, usedAt: Int64?, deadline: Int64, isPinned: Bool, isHeld: Bool) {
      self.record = record
      self.usedAt = usedAt
      self.deadline = deadline
      self.isPinned = isPinned
      self.isHeld = isHeld
    }
  }

  package struct Report: Hashable, Sendable {
    package var at: Int64
    package var by: Reporter?
  }

  package struct End: Hashable, Sendable {
    package var at: Int64
    package var reason: EvictionReason
    package var sequence: UInt64
    /// Nil if the use is unknown.
    package var idleMilliseconds: Int64?
    package var cause: EvictionCause?
  }

  package private(set) var state = State.unknown
  package private(set) var generation: UInt64?
  package private(set) var sizeBytes: Int64?
  package private(set) var registered: Report?
  package private(set) var used: Report?
  /// The last eviction. The entry may have come back since.
  package var end: End?
  package private(set) var cameBackAt: Int64?
  package private(set) var acknowledgements: [(subscriber: String, at: Int64)] = []
  package private(set) var referrers: [Bytes]
  /// For how long reports were missing between the last use and the last eviction.
  package var missingMilliseconds: Int64 = 0
  /// See `EarlyEnds`.
  package var reasonOfCascade: String?
  /// The last eviction, if a caller had asked for it and a use has cancelled it.
  private var cancelledRequest: End?
  private let present: Present?
  /// The chronicle has whole seconds.
  private static let precisionMilliseconds: Int64 = 2_000

  package init(_ present: Present?, _ search: ChronicleSearch, referrers known: [Bytes]) {
    self.present = present
    referrers = Set(known).union(search.referrers).sorted()
    for record in search.records { follow(record) }
    if end != nil {
      acknowledgements = search.acknowledgements.sorted { $0.key < $1.key }.map { ($0.key, Int64($0.value) * 1_000) }
    }
    if let present { take(present) } else if !search.records.isEmpty { state = .gone }
  }

  private mutating func follow(_ record: ChronicleRecord) {
    let at = Int64(record.atSeconds) * 1_000
    switch record.event {
    case .registered(let reporter, let size, _, _):
      if end != nil { cameBackAt = at }
      cancelledRequest = nil
      registered = Report(at: at, by: reporter)
      used = registered
      sizeBytes = size.bytes
    case .used(let reporter): used = Report(at: at, by: reporter)
    case .evicted(let reason, let generation, let sequence, let size, let idle):
      end = End(at: at, reason: reason, sequence: sequence, idleMilliseconds: Int64(clamping: idle) &* 1_000)
      end?.cause = record.note?.cause
      cameBackAt = nil
      self.generation = generation
      sizeBytes = size.bytes
      note(usedAt: at - Int64(clamping: idle) &* 1_000)
    case .revived(let generation):
      cancelledRequest = if case .caller? = end?.cause { end } else { nil }
      end = nil
      self.generation = generation
      // A hit has its own record after this one. A veto has no reporter.
      used?.by = nil
    case .acknowledged: break
    }
  }

  /// A use before the registration was not reported: an import has taken it from the file's times.
  private mutating func note(usedAt: Int64) {
    let isReported = usedAt >= (registered?.at ?? .min + Self.precisionMilliseconds) - Self.precisionMilliseconds
    used = Report(at: usedAt, by: isReported ? used?.by : nil)
  }

  private mutating func take(_ present: Present) {
    let record = present.record
    generation = record.generation
    sizeBytes = record.sizeBytes
    registered = Report(at: record.registeredAtMilliseconds, by: registered?.by)
    if let usedAt = present.usedAt { note(usedAt: usedAt) }
    switch record.state {
    case .live:
      state = .live
      // An item of the journal whose eviction did not happen.
      if cameBackAt == nil { end = nil }
    case .evicting(let sequence, let reason):
      state = .evicting
      cameBackAt = nil
      if end?.sequence != sequence {
        end = End(
          at: record.evictedAtMilliseconds, reason: reason, sequence: sequence,
          idleMilliseconds: present.usedAt.map { max(0, record.evictedAtMilliseconds - $0) })
        acknowledgements = []
      }
    }
  }
}

extension EntryStory.End {
  /// Whether another sidecar may have decided it, and know more.
  package var lacksCause: Bool {
    (reason == .size || reason == .deleted) && [nil, .caller(nil), .program(nil)].contains(cause)
  }

  /// Completes "it was evicted because …". Releases up to 0.8 have not recorded a cause.
  package func text(reasonOfCascade: String?) -> String {
    let idle = idleMilliseconds.map { Advisor.text($0) }
    switch reason {
    case .expired: return "it had not been used for \(idle ?? "its TTL")"
    case .size:
      let limit = cause?.text ?? "the cache or its disk was too full"
      return limit + (idle.map { "; it had not been used for \($0)" } ?? "")
    case .deleted: return cause?.text ?? "it was deleted with `leasehold evict`, over the API, or by another program"
    case .cascade: return reasonOfCascade ?? "an entry that it refers to was gone"
    }
  }
}

/// The story in sentences.
extension EntryStory {
  /// `rememberedSince` is the beginning of the chronicle's memory.
  package func sentences(at now: Int64, rememberedSince: Int64) -> [String] {
    var lines: [String] = []
    if let end, let cameBackAt {
      lines.append("\(line(of: end)) It was asked for again \(Self.time(cameBackAt)).")
    }
    if let registered { lines.append("Registered \(Self.time(registered.at))\(Self.by(registered)).") }
    if let used { lines.append("Last used \(Self.time(used.at))\(Self.by(used)).") }
    if let used, let registered, state == .live, used.at < registered.at - Self.precisionMilliseconds {
      lines.append(
        "No use has been reported since it was found. A server's list gives a whole lease, an import only the rest.")
    }
    if let end, cameBackAt == nil {
      if end.reason == .expired, missingMilliseconds >= Self.precisionMilliseconds {
        lines.append("It was kept because reports were missing for \(Advisor.text(missingMilliseconds)).")
      }
      lines.append(line(of: end))
      for (subscriber, at) in acknowledgements { lines.append("\(subscriber) acknowledged this by \(Self.time(at)).") }
      if state == .evicting { lines.append("Some subscribers have not acknowledged it yet.") }
    }
    if let cancelledRequest, end == nil {
      lines.append("\(line(of: cancelledRequest)) A later use cancelled that eviction.")
    }
    if state == .live, let present { lines.append(Self.line(of: present, at: now)) }
    if state == .gone, end == nil {
      lines.append(
        "It is no longer in the cache" + (cancelledRequest == nil ? "; how it was removed is not known." : "."))
    }
    if !referrers.isEmpty {
      let names = referrers.prefix(5).map(\.description).joined(separator: ", ")
      lines.append("Referred to by \(names)\(referrers.count > 5 ? " and \(referrers.count - 5) more" : "").")
    }
    if state == .unknown {
      lines.append("Nothing is known of this key. The cache's history begins at \(Self.time(rememberedSince)).")
    }
    return lines
  }

  /// Names the machine and the disk whose space has cost the entry or a copy of it. `stores` are those of the janitors.
  package func sentences(aboutSpace deletion: RecentDeletions.Deletion?, _ stores: [JanitorCensus]) -> [String] {
    if let deletion, end?.reason != .size {
      let cause = deletion.cause.map { ", because \($0.text)" } ?? ""
      return ["Its copy in \(deletion.place) was deleted for space \(Self.time(deletion.wallMilliseconds))\(cause)."]
    }
    let places = deletion.map { [$0.place] } ?? stores.map(\.place).filter { !$0.isEmpty }
    guard end?.reason == .size, places.count == 1 else { return [] }
    return ["Space was short in \(places[0])."]
  }

  private func line(of end: End) -> String {
    "Evicted \(Self.time(end.at)), because \(end.text(reasonOfCascade: reasonOfCascade))."
  }

  private static func line(of present: Present, at now: Int64) -> String {
    if present.isPinned { return "It is pinned and does not expire." }
    if present.isHeld { return "It is kept as long as a live entry refers to it." }
    let left = Advisor.text(max(0, present.deadline - now))
    if present.isUnheard {
      return
        """
        It is kept because reports were missing, and they still are. It expires about \(left) after they arrive \
        again, unless it is used.
        """
    }
    let kept = "It is kept because reports were missing, which adds \(Advisor.text(present.keptMilliseconds)). "
    return (present.keptMilliseconds >= 1_000 ? kept : "") + "It expires in \(left) unless it is used."
  }

  private static func by(_ report: Report) -> String { report.by.map { ", reported \($0.text)" } ?? "" }

  /// `2026-11-15 16:30:00 UTC`
  private static func time(_ milliseconds: Int64) -> String {
    TimestampText.text(milliseconds: milliseconds).dropLast().replacing("T", with: " ") + " UTC"
  }
}

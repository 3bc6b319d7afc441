import Primitives
import SidecarCore

/// Live entries and bytes of one cache by deadline and by the first part of the key. A change costs the same however
/// many entries there are. Times are in milliseconds on the process's monotonic clock.
package struct DeadlineTally: Sendable {
  private struct Series: Sendable {
    var name: Bytes
    /// A ring: the bin of a deadline is at its number modulo the count.
    var bins: [EntryAmount]
    /// Deadlines that have passed: these entries are about to go.
    var due = EntryAmount()
    var later = EntryAmount()
    var total = EntryAmount()
  }

  /// The most prefixes with a series of their own; the others share the first series.
  package static let maxPrefixes = 32

  private let scale: DeadlineScale
  /// The beginning of the bin 0. A monotonic clock may begin anywhere, even below zero.
  private let origin: Int64
  /// The number of the first bin that has not passed.
  private var first: Int64 = 0
  /// Deadlines from this bin on are in `later`. While there are any, this bound stays where it is, because it is not
  /// known when they come nearer.
  private var end: Int64
  private var series: [Series]
  /// The positions of the prefixes in `series`, by hash.
  private var places: [UInt64: Int] = [:]
  /// One of them: that of the last key. Most keys have the same prefix as the one before.
  private var lastPlace: (hash: UInt64, place: Int)?
  /// Some prefix is among the others, so an unknown one may be, too.
  private var hasOthers = false
  private var laterEntries: Int64 = 0
  package private(set) var pinned = EntryAmount()
  package private(set) var next = NextToGo()

  package init(_ scale: DeadlineScale, at now: Int64) {
    self.scale = scale
    origin = now
    end = Int64(scale.countedParts)
    series = [Series(name: Bytes(), bins: Array(repeating: EntryAmount(), count: scale.countedParts))]
  }

  /// -1 for all times before the origin.
  private func bin(at time: Int64) -> Int64 { time < origin ? -1 : (time &- origin) / scale.partMilliseconds }

  // MARK: Changes

  package mutating func addPinned(_ size: CompactSize, _ sign: Int64 = 1) {
    pinned += EntryAmount(entries: sign, bytes: sign &* size.bytes)
  }

  /// `isWalk` says that entries arrive in the order of their keys, so that a prefix other than this one is complete and
  /// can give its place to a larger one.
  package mutating func add(_ key: Bytes, _ footprint: EntryFootprint, usedAt: Int64, isWalk: Bool = false) {
    let place = place(of: key, isWalk: isWalk)
    change(place, at: slot(footprint.deadline), footprint.size, 1)
    guard let deadline = footprint.deadline else { return }
    next.insert(key, NextToGo.Item(deadline: deadline, usedAt: usedAt, size: footprint.size))
  }

  /// The deadline may be roughly known: each reading of the lease's clock differs a little.
  package mutating func remove(_ key: Bytes, _ footprint: EntryFootprint) {
    let place = Self.prefixHash(key).flatMap { knownPlace(of: $0) } ?? 0
    change(place, at: occupied(place, near: slot(footprint.deadline)), footprint.size, -1)
    next.remove(key, deadline: footprint.deadline)
  }

  private enum Slot {
    case due
    /// The number of the bin.
    case bin(Int64)
    case later
  }

  private func slot(_ deadline: Int64?) -> Slot {
    let bin = deadline.map { self.bin(at: $0) } ?? -1
    return bin < first ? .due : bin < end ? .bin(bin) : .later
  }

  /// The nearest slot that has entries, so that none is left behind in one while another falls below zero. The given one if
  /// all are empty.
  private func occupied(_ place: Int, near slot: Slot) -> Slot {
    let count = Int64(scale.countedParts)
    func has(_ bin: Int64) -> Bool {
      bin >= first && bin < end && series[place].bins[Int(bin % count)].entries > 0
    }
    let start: Int64
    switch slot {
    case .due:
      if series[place].due.entries > 0 { return slot }
      start = first
    case .bin(let bin):
      if has(bin) { return slot }
      start = bin
    case .later:
      if series[place].later.entries > 0 { return slot }
      start = end - 1
    }
    for distance in 0..<max(0, min(end - first, count)) {
      if has(start - distance) { return .bin(start - distance) }
      if has(start + distance) { return .bin(start + distance) }
    }
    if series[place].due.entries > 0 { return .due }
    return series[place].later.entries > 0 ? .later : slot
  }

  private mutating func change(_ place: Int, at slot: Slot, _ size: CompactSize, _ sign: Int64) {
    let amount = EntryAmount(entries: sign, bytes: sign &* size.bytes)
    series[place].total += amount
    switch slot {
    case .due: series[place].due += amount
    case .bin(let bin): series[place].bins[Int(bin % Int64(scale.countedParts))] += amount
    case .later:
      series[place].later += amount
      laterEntries += sign
    }
  }

  /// Lets time pass. Call this before any change.
  package mutating func advance(to now: Int64) {
    let target = bin(at: now)
    let count = Int64(scale.countedParts)
    // After a whole turn every bin has passed.
    let passed = first..<max(first, min(target, end, first + count))
    for bin in passed {
      let position = Int(bin % count)
      for place in series.indices {
        series[place].due += series[place].bins[position]
        series[place].bins[position] = EntryAmount()
      }
    }
    first = max(first, target)
    end = laterEntries > 0 ? max(end, first) : first + count
  }

  // MARK: Prefixes

  /// The first part of a key, with its slash; nil if there is no slash.
  private static func prefixHash(_ key: Bytes) -> UInt64? {
    key.array.withUnsafeBytes { bytes in
      guard let slash = bytes.firstIndex(of: UInt8(ascii: "/")) else { return nil }
      var hash = WordHash(seed: 0)
      hash.mix(UnsafeRawBufferPointer(rebasing: bytes[...slash]))
      return hash.value
    }
  }

  private mutating func knownPlace(of hash: UInt64) -> Int? {
    if let lastPlace, lastPlace.hash == hash { return lastPlace.place }
    guard let place = places[hash] else { return nil }
    lastPlace = (hash, place)
    return place
  }

  private mutating func place(of key: Bytes, isWalk: Bool) -> Int {
    guard let hash = Self.prefixHash(key) else { return 0 }
    if let place = knownPlace(of: hash) { return place }
    let name = Bytes(key.array.prefix { $0 != UInt8(ascii: "/") } + [UInt8(ascii: "/")])
    if series.count <= Self.maxPrefixes {
      guard isWalk || !hasOthers else { return 0 }
      places[hash] = series.count
      series.append(Series(name: name, bins: Array(repeating: EntryAmount(), count: scale.countedParts)))
      return series.count - 1
    }
    hasOthers = true
    guard isWalk else { return 0 }
    let smallest = series.indices.dropFirst().min { series[$0].total.isLess(than: series[$1].total) } ?? 0
    for position in series[0].bins.indices { series[0].bins[position] += series[smallest].bins[position] }
    series[0].due += series[smallest].due
    series[0].later += series[smallest].later
    series[0].total += series[smallest].total
    if let old = places.first(where: { $0.value == smallest })?.key { places[old] = nil }
    lastPlace = nil
    places[hash] = smallest
    series[smallest] = Series(name: name, bins: Array(repeating: EntryAmount(), count: scale.countedParts))
    return smallest
  }

  // MARK: Results

  package struct View: Sendable {
    package struct Part: Sendable {
      /// The first part of the keys; empty for all that have no part of their own.
      package var prefix: Bytes
      package var total = EntryAmount()
      package var bins: [EntryAmount]
      package var later = EntryAmount()

      package init(prefix: Bytes = Bytes(), binCount: Int) {
        self.prefix = prefix
        bins = Array(repeating: EntryAmount(), count: binCount)
      }

      package mutating func add(_ other: Part) {
        total += other.total
        later += other.later
        for index in bins.indices { bins[index] += other.bins[index] }
      }
    }

    package var binMilliseconds: Int64
    /// The others come first.
    package var parts: [Part]
    package var pinned: EntryAmount
    /// Nil unless the bins are calendar days.
    package var sinceMidnight: Int64?
  }

  /// The amounts by the time from `now` on. What is due counts with the first bin. Bins of whole days begin `sinceMidnight` earlier.
  package func view(at now: Int64, sinceMidnight: Int64? = nil) -> View {
    let shift = scale.shownMilliseconds % DeadlineScale.dayMilliseconds == 0 ? sinceMidnight : nil
    let count = scale.shownCount + (shift == nil ? 0 : 1)
    let parts = series.map { series -> View.Part in
      var part = View.Part(prefix: series.name, binCount: count)
      part.total = series.total
      part.later = series.later
      part.bins[0] += series.due
      for bin in first..<end {
        let middle = origin + bin * scale.partMilliseconds + scale.partMilliseconds / 2
        let shown = Int(max(0, middle - now + (shift ?? 0)) / scale.shownMilliseconds)
        let amount = series.bins[Int(bin % Int64(scale.countedParts))]
        if shown < count { part.bins[shown] += amount } else { part.later += amount }
      }
      return part
    }
    return View(binMilliseconds: scale.shownMilliseconds, parts: parts, pinned: pinned, sinceMidnight: shift)
  }

  /// What goes if nothing is used any more, without pinned entries; nil if the last deadline is not known. If there are many
  /// entries, the times are known up to a part of a bin.
  package func quietForecast(at now: Int64) -> QuietForecast? {
    let amount = series.reduce(into: EntryAmount()) { $0 += $1.total }.shown
    guard amount.entries > 0 else { return QuietForecast() }
    guard next.isWhole || laterEntries == 0 else { return nil }
    let count = Int64(scale.countedParts)
    let bins = (first..<end).filter { bin in series.contains { $0.bins[Int(bin % count)].entries > 0 } }
    let known = next.span
    let earliest = known?.lowerBound ?? bins.first.map { origin + $0 * scale.partMilliseconds } ?? now
    let latest = next.isWhole ? known?.upperBound : bins.last.map { origin + ($0 + 1) * scale.partMilliseconds }
    let firstLoss = due.entries > 0 ? 0 : max(0, earliest - now)
    return QuietForecast(
      entries: Int(amount.entries), bytes: amount.bytes, firstLossMilliseconds: firstLoss,
      lastLossMilliseconds: max(firstLoss, (latest ?? now) - now))
  }

  package var due: EntryAmount { series.reduce(into: EntryAmount()) { $0 += $1.due } }
  package var total: EntryAmount { series.reduce(into: pinned) { $0 += $1.total } }
  /// Whether some of the time that is shown lies behind the bound of `later`.
  package var isShort: Bool { end - first < Int64(scale.shownParts) }
}

extension EntryAmount {
  /// Compares bytes, and entries if there are no sizes.
  func isLess(than other: EntryAmount) -> Bool { (bytes, entries) < (other.bytes, other.entries) }
}

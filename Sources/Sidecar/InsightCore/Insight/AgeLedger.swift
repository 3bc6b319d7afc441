import Primitives
import SidecarCore

/// What happened at an age, which is the time since the last use of an entry.
package enum AgeEvent: Int, Hashable, Sendable, CaseIterable {
  /// The entry was used again.
  case hit
  /// It was evicted because of its age.
  case expired
  /// It was evicted because the cache or the disk was too full.
  case squeezed
  /// It had been evicted because of its age, and was asked for again.
  case regretted
  /// The same after an eviction for size.
  case missed
  /// It was evicted because of its age, but its last use was not reported: an import had adopted it, or it was older than
  /// these figures. Many such entries may go at once, which says nothing of what goes each day.
  case inherited
}

/// Entries and bytes by event and age.
package struct AgeLedger: Hashable, Sendable {
  /// The upper ends of the bins in seconds. The last bin has none.
  package static let bounds: [Int64] =
    [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 10_800, 21_600, 32_400, 43_200, 64_800]
    // Many builds run daily at slightly different times, so the bins after a day are narrow.
    + [86_400, 108_000, 129_600]
    + [2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 14, 17, 21, 25, 30, 37, 45, 60, 75, 90].map { $0 * 86_400 }
  package static var binCount: Int { bounds.count + 1 }

  /// The bins of all events, one event after the other.
  package internal(set) var amounts = Array(
    repeating: EntryAmount(), count: AgeEvent.allCases.count * AgeLedger.binCount)
  /// Hits within the renewal window. Their exact age is not measured.
  package internal(set) var coalescedHits: Int64 = 0
  /// The sum of all ages in seconds for each event, and the same weighted by bytes.
  package internal(set) var seconds = Array(repeating: 0.0, count: AgeEvent.allCases.count)
  package internal(set) var byteSeconds = Array(repeating: 0.0, count: AgeEvent.allCases.count)

  package init() {}

  package static func bin(ofMilliseconds age: Int64) -> Int {
    let bounds = bounds
    var (low, high) = (0, bounds.count)
    while low < high {
      let middle = (low + high) / 2
      if age <= bounds[middle] * 1_000 { high = middle } else { low = middle + 1 }
    }
    return low
  }

  /// `weight` is the number of events that this one stands for.
  package mutating func note(_ event: AgeEvent, ageMilliseconds: Int64, size: CompactSize, weight: Int64 = 1) {
    let bin = event.rawValue * Self.binCount + Self.bin(ofMilliseconds: ageMilliseconds)
    amounts[bin] += EntryAmount(entries: weight, bytes: weight &* size.bytes)
    let age = Double(weight) * Double(ageMilliseconds) / 1_000
    seconds[event.rawValue] += age
    byteSeconds[event.rawValue] += age * Double(size.bytes)
  }

  package mutating func noteCoalesced(_ count: Int64) { coalescedHits += count }

  package subscript(event: AgeEvent, bin: Int) -> EntryAmount { amounts[event.rawValue * Self.binCount + bin] }

  package func total(_ event: AgeEvent) -> EntryAmount {
    (0..<Self.binCount).reduce(into: EntryAmount()) { $0 += self[event, $1] }
  }
}

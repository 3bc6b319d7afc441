import Primitives

/// Lease IDs in rising order, among which many others are searched at once. All searches take each step together, so that
/// the processor has many independent ones under way.
struct RisingIDs: Sendable {
  let count: Int
  /// The IDs, filled up to a power of two with the highest ID that there can be: all searches have the same steps.
  private let ids: [LeaseID]

  @inline(__always)
  init(count: Int, _ id: (_ place: Int) -> LeaseID) {
    self.count = count
    let filledCount = 1 << (Int.bitWidth - max(0, count - 1).leadingZeroBitCount)
    ids = [LeaseID](unsafeUninitializedCapacity: filledCount) { ids, initializedCount in
      for place in 0..<count { ids.initializeElement(at: place, to: id(place)) }
      for place in count..<filledCount { ids.initializeElement(at: place, to: .max) }
      initializedCount = filledCount
    }
  }

  subscript(place: Int) -> LeaseID { ids[place] }

  /// For each wanted ID, the place of the last ID here that is not above it; 0 if all are. At least one ID must be here.
  func places(notAbove wanted: [LeaseID]) -> [Int] {
    precondition(count > 0, "a search among no IDs")
    var places = [Int](repeating: 0, count: wanted.count)
    places.withUnsafeMutableBufferPointer { places in
      wanted.withUnsafeBufferPointer { wanted in
        ids.withUnsafeBufferPointer { ids in
          for shift in (0..<ids.count.trailingZeroBitCount).reversed() {
            for index in wanted.indices {
              // A shift, because the compiler makes a branch of a condition, and the processor would guess half of them
              // wrong.
              let isReached = ids[places[index] &+ (1 &<< shift)] <= wanted[index]
              places[index] &+= (isReached ? 1 : 0) &<< shift
            }
          }
        }
      }
      // The highest ID is also behind the last place.
      for index in places.indices { places[index] = min(places[index], count - 1) }
    }
    return places
  }
}

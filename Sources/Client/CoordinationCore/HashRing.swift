import Primitives

/// A consistent-hash ring. Each member has points on a circle of 64-bit numbers, and a key belongs to the next point.
package struct HashRing: Sendable {
  /// Points of a member of weight 1. With this many, shares differ by about ten percent.
  package static let pointsPerWeight = 128
  /// Limits the points of heavy members.
  package static let maxPointsPerMember = 4_096

  private struct Point {
    var place: UInt64
    var member: Int
  }

  private var points: [Point] = []

  package init(_ members: [BalancedMember]) {
    for (index, member) in members.enumerated() {
      let count = min(member.weight * Self.pointsPerWeight, Self.maxPointsPerMember)
      for number in 0..<count {
        points.append(Point(place: Self.hash(member.id, seed: UInt64(number + 1)), member: index))
      }
    }
    // If two points coincide, the result must not depend on the order of the members.
    points.sort { ($0.place, members[$0.member].id) < ($1.place, members[$1.member].id) }
  }

  package static func hash(_ text: String, seed: UInt64 = 0) -> UInt64 {
    var text = text
    return text.withUTF8 { bytes in
      var hash = WordHash(seed: seed)
      hash.mix(UnsafeRawBufferPointer(bytes))
      return hash.value
    }
  }

  /// The first eligible member from the key's position on, as an index in the list that the ring was made from.
  package func member(for key: UInt64, where isEligible: (Int) -> Bool) -> Int? {
    var low = 0
    var high = points.count
    while low < high {
      let middle = (low + high) / 2
      if points[middle].place < key { low = middle + 1 } else { high = middle }
    }
    for step in 0..<points.count {
      let member = points[(low + step) % points.count].member
      if isEligible(member) { return member }
    }
    return nil
  }
}

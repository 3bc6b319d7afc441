/// Tells whether the files of a folder were touched by a program that walks it. Such a program takes them in the order of
/// the listing, of their names, or of their inodes. A build asks for them by digest, in no such order.
package struct WalkOrder: Sendable {
  /// A file, or a folder with the time of one of its files.
  package struct Visit: Sendable {
    package var name: [UInt8]
    package var inode: UInt64
    package var time: Int64

    package init(name: [UInt8], inode: UInt64, time: Int64) { (self.name, self.inode, self.time) = (name, inode, time) }
  }

  /// Fewer files prove nothing.
  package static let minFiles = 16

  private var steps = 0
  private var rising = (listed: 0, named: 0, numbered: 0)

  package init() {}

  /// Adds the visits in one folder, in the order of its listing.
  package mutating func add(_ visits: [Visit]) {
    func count(_ visits: [Visit]) -> Int { zip(visits, visits.dropFirst()).count { $0.time <= $1.time } }
    steps += max(0, visits.count - 1)
    rising.listed += count(visits)
    rising.named += count(visits.sorted { $0.name.lexicographicallyPrecedes($1.name) })
    rising.numbered += count(visits.sorted { $0.inode < $1.inode })
  }

  package var isFollowed: Bool { Self.isOrderly(max(rising.listed, rising.named, rising.numbered), of: steps) }

  /// By chance, half of the steps rise. Builds that run beside a sweep spoil some of the rest.
  static func isOrderly(_ rising: Int, of steps: Int) -> Bool { 5 * rising >= 4 * steps }
}

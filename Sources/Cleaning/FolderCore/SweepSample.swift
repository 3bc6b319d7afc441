/// Some files of a folder and of the folders below it. Their times show a sweep that the kernel has not reported: nearly all
/// files have its time, and these times rise in the order of a walk.
package struct SweepSample: Sendable {
  /// How many of the times, those nearest to the entry's, must be in order.
  private static let comparedFiles = 32
  /// Under `relatime`, a nightly sweep leaves the times of the night before on some files.
  private static let reachMilliseconds = 2 * FileTimes.dayMilliseconds
  /// The times within this distance belong to the same sweep.
  private static let spanMilliseconds: Int64 = 600_000

  private let name: [UInt8]
  private let inode: UInt64
  /// Nil for a folder.
  package var times: FileTimes?
  package var below: [SweepSample] = []

  package init(name: [UInt8] = [], inode: UInt64 = 0) { (self.name, self.inode) = (name, inode) }

  private var files: [FileTimes] { times.map { [$0] } ?? below.flatMap(\.files) }

  /// The times that a sweep has left, if nine of ten files have one. Files that were written after it do not count.
  package func sweptTimes(_ touch: FileTimes.Touch, at time: Int64) -> [Int64]? {
    let files = files
    let times = files.filter { $0.shows(touch) && $0[touch] > time - Self.reachMilliseconds }.map { $0[touch] }
    return 10 * (files.count { $0.written <= time } - times.count) <= files.count ? times : nil
  }

  /// The sweep that has set this time; nil if none has.
  package func sweep(_ touch: FileTimes.Touch, at time: Int64) -> SweepFilter.Sweep? {
    guard let times = sweptTimes(touch, at: time), times.count >= WalkOrder.minFiles else { return nil }
    let near = times.sorted { abs($0 - time) < abs($1 - time) }.prefix(Self.comparedFiles)
    var order = WalkOrder()
    guard firstTime(touch, in: (near.min() ?? time)...(near.max() ?? time), &order) != nil, order.isFollowed else {
      return nil
    }
    let own = near.filter { abs($0 - time) <= Self.spanMilliseconds } + [time]
    return SweepFilter.Sweep(from: own.min() ?? time, until: own.max() ?? time, files: 0, kinds: touch.bit)
  }

  private func firstTime(_ touch: FileTimes.Touch, in range: ClosedRange<Int64>, _ order: inout WalkOrder) -> Int64? {
    if let times { return times.shows(touch) && range.contains(times[touch]) ? times[touch] : nil }
    let visits = below.compactMap { one in
      one.firstTime(touch, in: range, &order).map { WalkOrder.Visit(name: one.name, inode: one.inode, time: $0) }
    }
    order.add(visits)
    return visits.map(\.time).min()
  }
}

import CacheToolsCore
import Glibc
import HostSupport

/// Judges by an entry's times whether it was used after its last known use.
///
/// A newer modification time is always a use. A newer access or change time is one unless a sweep has set it. The kernel's
/// reports tell the times of some sweeps. For others, the files around the entry tell: after a sweep, nearly all have such a
/// time, and these rise in the order of a walk.
final class LastLook {
  enum Trace: Hashable {
    case none
    case written
    case touched
  }

  /// A file, or a folder with its own sample.
  private struct Neighbour {
    var name: [UInt8]
    var inode: UInt64
    var times: FileTimes?
    var below: [Neighbour] = []

    var files: [FileTimes] { times.map { [$0] } ?? below.flatMap(\.files) }
  }

  /// How much later than its last use a file's time may be. An event has whole seconds, file systems round times, and the
  /// clocks of nodes differ.
  static let clockToleranceMilliseconds: Int64 = 2_000
  private static let maxAheadMilliseconds: Int64 = 600_000
  private static let sampleFiles = 64
  /// The names that are read for one sample, which may meet many empty folders.
  private static let maxSampleNames = 1_024
  /// How many of the sample's times, those nearest to the entry's, must be in order.
  private static let comparedFiles = 32
  /// Under `relatime`, a nightly sweep leaves the times of the night before on some files.
  private static let reachMilliseconds = 2 * FileTimes.dayMilliseconds
  /// The times of a sample within this distance belong to the same sweep.
  private static let spanMilliseconds: Int64 = 600_000
  private static let maxSweeps = 64

  /// Whether hooks report the cache's use. Otherwise the times are all there is, and a build that reads everything in order
  /// must not be taken for a sweep.
  var isReported = true
  weak var watch: FolderWatch?
  /// The sweeps that were recognised by times, the latest last.
  private(set) var sweeps: [ClosedRange<Int64>] = []
  private let ignoresTimes: Bool
  private let ignoresSweeps: Bool
  /// The last sample that has shown no sweep.
  private var refuted: (folder: [UInt8], touch: FileTimes.Touch, time: Int64)?

  init(_ settings: FolderSettings) { (ignoresTimes, ignoresSweeps) = (settings.ignoresTimes, settings.ignoresSweeps) }

  func trace(on entry: FolderEntry, after lastUse: Int64, in directory: CacheDirectory) -> Trace {
    let newest = lastUse.addingReportingOverflow(Self.clockToleranceMilliseconds).partialValue
    guard max(entry.times.accessed, entry.times.changed) > newest else { return .none }
    // A time far in the future would be newer for ever. One that is less ahead may be that of a file server's clock.
    let latest = wallMilliseconds() + Self.maxAheadMilliseconds
    if entry.times.written > newest, entry.times.written <= latest { return .written }
    if ignoresTimes { return .none }
    let isTouched = FileTimes.Touch.allCases.contains { touch in
      let time = entry.times[touch]
      return time > newest && time <= latest && !isSweep(touch, at: time, entry.path(touchedBy: touch), directory)
    }
    return isTouched ? .touched : .none
  }

  private func isSweep(_ touch: FileTimes.Touch, at time: Int64, _ path: [UInt8], _ directory: CacheDirectory) -> Bool {
    guard ignoresSweeps else { return false }
    let tolerance = Self.clockToleranceMilliseconds
    let isHeard = watch?.filter.sweeps.contains { $0.from - tolerance <= time && time <= $0.until + tolerance } ?? false
    if isHeard || sweeps.contains(where: { $0.contains(time) }) { return true }
    guard isReported else { return false }
    if let refuted, refuted.touch == touch, abs(refuted.time - time) < tolerance, refuted.folder == path.parentPath {
      return false
    }
    guard let sweep = Self.sweep(touch, at: time, among: neighbours(of: path, directory)) else {
      refuted = (path.parentPath, touch, time)
      return false
    }
    sweeps = sweeps.suffix(Self.maxSweeps - 1) + [sweep]
    return true
  }

  /// The times of the sweep that has set this one; nil if none has.
  private static func sweep(_ touch: FileTimes.Touch, at time: Int64, among sample: [Neighbour]) -> ClosedRange<Int64>?
  {
    let files = sample.flatMap(\.files)
    let times = files.filter { $0.shows(touch) && $0[touch] > time - reachMilliseconds }.map { $0[touch] }
    // Files that were written after a sweep do not have its time.
    let older = files.count { $0.written <= time } - times.count
    guard times.count >= WalkOrder.minFiles, 10 * older <= files.count else { return nil }
    let near = times.sorted { abs($0 - time) < abs($1 - time) }.prefix(comparedFiles)
    let compared = (near.min() ?? time)...(near.max() ?? time)
    var order = WalkOrder()
    func firstTime(in neighbours: [Neighbour]) -> Int64? {
      let visits = neighbours.compactMap { neighbour in
        let own = neighbour.times.flatMap { $0.shows(touch) && compared.contains($0[touch]) ? $0[touch] : nil }
        return (own ?? firstTime(in: neighbour.below)).map {
          WalkOrder.Visit(name: neighbour.name, inode: neighbour.inode, time: $0)
        }
      }
      order.add(visits)
      return visits.map(\.time).min()
    }
    guard firstTime(in: sample) != nil, order.isFollowed else { return nil }
    let own = near.filter { abs($0 - time) <= spanMilliseconds } + [time]
    return (own.min() ?? time)...(own.max() ?? time)
  }

  /// The first files of the nearest folder above this path that has enough of them.
  private func neighbours(of path: [UInt8], _ directory: CacheDirectory) -> [Neighbour] {
    var folder = path.parentPath
    while true {
      var room = (files: Self.sampleFiles, names: Self.maxSampleNames)
      let found = sample(folder, directory, &room)
      if room.files == 0 || room.names == 0 || folder.isEmpty { return found }
      folder = folder.parentPath
    }
  }

  private func sample(_ path: [UInt8], _ directory: CacheDirectory, _ room: inout (files: Int, names: Int))
    -> [Neighbour]
  {
    watch?.willPeek(path)
    guard case .success(let stream) = directory.stream(path) else { return [] }
    var found: [Neighbour] = []
    while room.files > 0, room.names > 0, let name = try? stream.next() {
      room.names -= 1
      guard case .success(let status) = directory.look(stream.descriptor, name) else { continue }
      var neighbour = Neighbour(name: Array(name.nameBytes), inode: UInt64(status.st_ino))
      // A backup does not read empty files.
      if status.isFile, status.st_size > 0 {
        room.files -= 1
        neighbour.times = status.times
      } else if status.isFolder, !neighbour.name.elementsEqual(CacheDirectory.trashName.utf8),
        !directory.isMount(stream.descriptor, name, status)
      {
        neighbour.below = sample(path.appending(name: neighbour.name), directory, &room)
      }
      found.append(neighbour)
    }
    return found
  }
}

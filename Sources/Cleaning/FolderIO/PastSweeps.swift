import FolderCore
import Glibc

/// Recognises the sweeps that the kernel has not reported, by samples of the files' times.
package struct PastSweeps {
  private static let sampleFiles = 64
  /// A sample of the whole root takes this many files of each folder.
  private static let spreadFiles = 4
  /// The names that are read for one sample, which may meet many empty folders.
  private static let maxSampleNames = 1_024
  private static let maxSweeps = 64

  /// The latest one is the last.
  private(set) var sweeps: [SweepFilter.Sweep] = []
  /// The last sample that has shown no sweep.
  private var refuted: (folder: FolderPath, touch: FileTimes.Touch, time: Int64)?

  /// Whether a sweep has set this time of a file.
  mutating func explain(_ touch: FileTimes.Touch, at time: Int64, of path: FolderPath, in root: FolderRoot) -> Bool {
    if sweeps.contains(where: { $0.explains(touch, at: time) }) { return true }
    let (parent, tolerance) = (path.parentPath, EntryFacts.toleranceMilliseconds)
    if let refuted, refuted.touch == touch, abs(refuted.time - time) < tolerance, refuted.folder == parent {
      return false
    }
    refuted = (parent, touch, time)
    // `chown -R` also changes the folders, and an installation by hard links does not.
    guard touch == .access || (try? root.status(parent))?.times.changed ?? 0 >= time - tolerance else { return false }
    var room = (files: Self.sampleFiles, names: Self.maxSampleNames)
    // A build may take all files of one package in order, but it leaves the other packages alone.
    guard let sweep = Self.neighbours(in: parent, root).sweep(touch, at: time),
      Self.sample([], root, filesEach: Self.spreadFiles, &room).sweptTimes(touch, at: time) != nil
    else { return false }
    (sweeps, refuted) = (sweeps.suffix(Self.maxSweeps - 1) + [sweep], nil)
    return true
  }

  /// The first files of this folder, or of the nearest one above it that has enough of them.
  private static func neighbours(in folder: FolderPath, _ root: FolderRoot) -> SweepSample {
    var room = (files: sampleFiles, names: maxSampleNames)
    let found = sample(folder, root, filesEach: sampleFiles, &room)
    return room.files == 0 || room.names == 0 || folder.isEmpty ? found : neighbours(in: folder.parentPath, root)
  }

  private static func sample(
    _ path: FolderPath, _ root: FolderRoot, filesEach: Int, _ room: inout (files: Int, names: Int)
  )
    -> SweepSample
  {
    var (found, left) = (SweepSample(), filesEach)
    guard path != Trash.path, let listing = try? root.list(path) else { return found }
    while room.files > 0, room.names > 0, left > 0, let name = try? listing.next() {
      room.names -= 1
      guard let status = try? stat(name, in: listing.descriptor) else { continue }
      var one = SweepSample(name: Array(name.nameBytes), inode: status.identity.inode)
      // A backup does not read empty files.
      if status.isFile, status.st_size > 0 {
        (one.times, room.files, left) = (status.times, room.files - 1, left - 1)
      } else if status.isFolder, !root.isMount(name, in: listing.descriptor, status) {
        one.below = sample(path.appending(name: name.nameBytes), root, filesEach: filesEach, &room).below
      }
      found.below.append(one)
    }
    return found
  }
}

import FolderCore
import Glibc
import SystemCalls

/// The files in a trash that hold its `TrashRecord`s. Each janitor appends to one of its own.
package final class TrashIndex {
  private static let maxFileBytes = 1 << 20
  /// One record may be larger than a full file.
  private static let maxReadBytes = 8 << 20
  /// An entry is moved at most this long after its record was written.
  private static let moveMilliseconds: Int64 = 10_000

  private let root: FolderRoot
  private let folder: Int32
  private var current: (name: String, descriptor: Int32, bytes: Int)?
  /// The wall time of the last write, by name.
  private var written: [String: Int64] = [:]

  init(_ root: FolderRoot, folder: Int32) { (self.root, self.folder) = (root, folder) }

  deinit { endFile() }

  private func endFile() { if let file = current.take() { close(file.descriptor) } }

  /// A full disk must not stop a deletion, so the record may be lost. `undo` says how many names have none.
  func add(_ record: TrashRecord) {
    let bytes = (current?.bytes ?? 0 == 0 ? TrashRecord.fileHead : []) + record.encoded()
    if current == nil {
      let name = TrashRecord.filePrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
      let descriptor = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
      guard descriptor >= 0 else { return }
      root.shareWithWriters(descriptor, ownerMode: S_IRUSR | S_IWUSR)
      current = (name, descriptor, 0)
    }
    guard let file = current else { return }
    let count = max(0, write(file.descriptor, bytes, bytes.count))
    (written[file.name], current) = (wallMilliseconds(), (file.name, file.descriptor, file.bytes + count))
    if (1..<bytes.count).contains(count) || file.bytes >= Self.maxFileBytes { endFile() }
  }

  /// Reads a file of an earlier run, which `prune` removes in its time.
  func adopt(_ name: String, _ status: stat) throws(SystemError) -> [TrashRecord] {
    written[name] = status.times.changed
    guard status.isFile else { return [] }
    guard status.st_size <= Self.maxReadBytes else { throw SystemError(EFBIG) }
    let path = Trash.path.appending(name: name.utf8)
    return TrashRecord.all(in: try root.head(of: path, maxBytes: Int(status.st_size)))
  }

  /// Removes the files that only tell of entries from before this wall time.
  package func prune(before time: Int64) {
    for (name, last) in written where last < time - Self.moveMilliseconds {
      if current?.name == name { endFile() }
      unlinkat(folder, name, 0)
      written[name] = nil
    }
  }
}

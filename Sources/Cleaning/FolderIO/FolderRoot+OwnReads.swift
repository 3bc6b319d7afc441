import FolderCore
import Glibc
import Synchronization
import SystemCalls

/// Takes Leasehold's own reads of results and narinfo files out of their times, for this process and for later ones.
extension FolderRoot {
  /// Call it after a file was read for its references, by this process or by a server on its behalf.
  package func didRead(_ path: FolderPath, before: stat) {
    guard let after = try? status(path), after.identity == before.identity else { return }
    guard after.times.accessed != before.times.accessed else { return }
    let read = OwnRead(inode: before.identity.inode, atMilliseconds: after.times.accessed, before: times(of: before))
    withOwnReads { $0.add(read, of: path, in: self) }
  }

  /// Call it when the kernel has reported a client's read, which may have left no trace because of Leasehold's own.
  package func noteClientsRead(of path: FolderPath) {
    guard mayHaveOwnReads.load(ordering: .relaxed), let status = try? status(path) else { return }
    withOwnReads { file in
      guard let read = file.reads[status.identity.inode], read.atMilliseconds == status.times.accessed else { return }
      if let used = read.followedByUse(atMilliseconds: wallMilliseconds()) { file.add(used, of: path, in: self) }
    }
  }

  /// Returns the file and the reason if the reads could not be stored, or nil.
  package func storeOwnReads() -> String? {
    ownReadFile.withLock { file in
      do { try file?.store(in: self) } catch { return "\(path)/\(OwnReadFile.name): \(error)" }
      return nil
    }
  }

  func undoOwnRead(of status: stat, in times: inout FileTimes) {
    guard status.isFile, mayHaveOwnReads.load(ordering: .relaxed) else { return }
    withOwnReads { $0.reads[status.identity.inode] }?.undo(in: &times, mount.recording)
  }

  private func withOwnReads<Value: Sendable>(_ body: (inout OwnReadFile) -> Value) -> Value {
    ownReadFile.withLock { loaded in
      var file = loaded.take() ?? OwnReadFile(in: self)
      let value = body(&file)
      mayHaveOwnReads.store(!file.reads.isEmpty, ordering: .relaxed)
      loaded = file
      return value
    }
  }
}

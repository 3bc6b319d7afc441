import CacheToolsCore
import Glibc
import HostSupport

/// Deletes for good what is in the trash.
extension CacheDirectory {
  /// Returns the number of bytes freed; nil if nothing of this name is there, because it has been restored.
  package func discard(_ name: String) throws(JanitorError) -> Int64? {
    guard case .success(let status) = look(trash, name) else { return nil }
    do { return try destroy(name, in: trash, status) } catch {
      throw .directory("\(path)/\(Self.trashName)/\(name)", describe(error.code))
    }
  }

  /// Unlinks a file, or a directory with all that is in it, and returns the bytes freed. It follows no link, and enters no
  /// other mount. After an error it goes on with the rest.
  func destroy(_ name: UnsafePointer<CChar>, in parent: Int32, _ status: stat) throws(FolderStream.Failure) -> Int64 {
    // Another hard link keeps the bytes.
    var bytes = status.isFile && status.st_nlink == 1 ? Int64(status.st_size) : 0
    if status.isFolder {
      guard !isMount(parent, name, status) else { throw FolderStream.Failure(code: EBUSY) }
      // Go and Bazel leave folders without the right to write.
      if status.st_mode & S_IRWXU != S_IRWXU { allowWrites(parent, name, status) }
      let stream = try FolderStream(name, in: parent)
      var failure: FolderStream.Failure?
      while let inner = try stream.next() {
        guard case .success(let status) = look(stream.descriptor, inner) else { continue }
        do { bytes += try destroy(inner, in: stream.descriptor, status) } catch { failure = failure ?? error }
      }
      if let failure { throw failure }
    }
    guard unlinkat(parent, name, status.isFolder ? AT_REMOVEDIR : 0) == 0 || errno == ENOENT else {
      throw FolderStream.Failure(code: errno)
    }
    return bytes
  }

  /// If that is not permitted, the next step fails with the reason.
  func allowWrites(_ parent: Int32, _ name: UnsafePointer<CChar>, _ status: stat) {
    fchmodat(parent, name, status.st_mode & 0o777 | S_IRWXU, AT_SYMLINK_NOFOLLOW)
  }

  /// Lists what earlier runs have left in the trash.
  func leftovers() throws(JanitorError) -> [TrashQueue.Item] {
    guard trash >= 0 else { return [] }
    var items: [TrashQueue.Item] = []
    do throws(FolderStream.Failure) {
      let stream = try FolderStream(".", in: trash)
      while let name = try stream.next() {
        guard case .success(let status) = look(trash, name), status.isFile || status.isFolder else { continue }
        let (bytes, inodes) = size(of: name, in: trash, status)
        items.append(
          TrashQueue.Item(
            name: String(cString: name), bytes: bytes, inodes: inodes, movedAtMilliseconds: status.times.changed))
      }
    } catch {
      throw .directory("\(path)/\(Self.trashName)", describe(error.code))
    }
    return items
  }

  /// What cannot be read does not count.
  private func size(of name: UnsafePointer<CChar>, in parent: Int32, _ status: stat) -> (bytes: Int64, inodes: Int64) {
    var sum: (bytes: Int64, inodes: Int64) = (status.isFile ? Int64(status.st_size) : 0, 1)
    guard status.isFolder, !isMount(parent, name, status), let stream = try? FolderStream(name, in: parent) else {
      return sum
    }
    while let inner = try? stream.next() {
      guard case .success(let status) = look(stream.descriptor, inner) else { continue }
      let part = size(of: inner, in: stream.descriptor, status)
      sum = (sum.bytes + part.bytes, sum.inodes + part.inodes)
    }
    return sum
  }
}

import CFolders
import FolderCore
import Glibc
import SystemCalls

/// The folder in which deleted entries wait for the end of their grace period. Without that folder, they are deleted in place,
/// which needs no free block.
package final class Trash {
  package enum Restoration: Hashable, Sendable {
    case restored
    /// The file has already been unlinked, or was never moved.
    case notInTrash
    /// A newer file has taken its place. The old one stays in the trash.
    case replaced
  }

  enum Move {
    case moved
    /// It could not be moved, so it is deleted for good.
    case unlinked
    /// A newer file took its name before the move, and is back in its place.
    case replaced
  }

  static let path = FolderPath(FolderRules.trashName.utf8)

  /// Ends the name of a directory whose deletion has begun, so that nothing restores a part of it.
  private static let partialSuffix = ".partial"

  /// The reasons why items could not be unlinked, by their paths.
  package private(set) var failures: [String: String] = [:]
  /// Nil without a folder.
  package private(set) var index: TrashIndex?
  let root: FolderRoot
  /// Nil without a folder.
  private(set) var folder: Int32?

  init(withoutFolderIn root: FolderRoot) { self.root = root }

  /// Opens the folder if it exists.
  package convenience init(in root: FolderRoot) throws(FolderError) {
    self.init(withoutFolderIn: root)
    if !root.lacks(Self.path) { try openFolder() }
  }

  deinit { if let folder { close(folder) } }

  package var hasFolder: Bool { folder != nil }
  /// Calls on a missing folder fail with EBADF.
  private var descriptor: Int32 { folder ?? -1 }

  /// False if another program has removed the folder, or has made it.
  var isCurrent: Bool { hasFolder ? (try? stat(".", in: descriptor))?.st_nlink ?? 0 > 0 : root.lacks(Self.path) }

  /// Does nothing on a full disk.
  package func makeFolder() throws(FolderError) {
    guard !hasFolder else { return }
    if mkdirat(root.descriptor, FolderRules.trashName, S_IRWXU) == 0 || errno == EEXIST { return try openFolder() }
    guard errno == ENOSPC || errno == EDQUOT else { throw failure(errno) }
  }

  private func openFolder() throws(FolderError) {
    let opened = openat(root.descriptor, FolderRules.trashName, FolderRoot.folderFlags)
    guard opened >= 0 else { throw failure(errno) }
    folder = opened
    index = TrashIndex(root, folder: opened)
    // A user who may write to the root can rename any folder in it, and must not gain its content by that.
    if root.names(in: Self.path).isEmpty { root.shareWithWriters(opened, ownerMode: S_IRWXU) }
  }

  private func failure(_ code: Int32) -> FolderError {
    let remedy = code == EROFS ? "; under systemd, add ReadWritePaths=\(root.path) to the unit" : ""
    return FolderError(path: root.shown(Self.path), reason: describe(code) + remedy)
  }

  package func has(_ name: String) -> Bool { (try? stat(name, in: descriptor)) != nil }

  func removeMark(_ name: String) { unlinkat(descriptor, name, 0) }

  /// `modified` is the time of the file that the decision was about.
  func move(_ place: FolderRoot.Place, to name: String, modified: Int64?) throws(SystemError) -> Move {
    defer { extendLifetime(place) }
    let status = try stat(place.name, in: place.folder)
    if let modified, !status.isFile || modified != status.times.modified { return .replaced }
    // Moving a directory writes its `..`.
    if status.isFolder, status.st_mode & S_IWUSR == 0 { allowWrites(place.name, in: place.folder, status) }
    guard hasFolder else {
      try deleteInPlace(place, status)
      return .unlinked
    }
    guard try rename(place, to: name, in: descriptor) else {
      _ = try destroy(place.name, in: place.folder)
      return .unlinked
    }
    root.didUnlink(status)
    // An overlay may give a file of a lower layer another device and inode when it is moved.
    let moved = try stat(name, in: descriptor)
    let isSame = moved.st_ino == status.st_ino || moved.st_dev != status.st_dev
    if isSame, moved.times.modified == status.times.modified { return .moved }
    // If yet another file is there, that is the newest one.
    if try putBack(name, at: place) == .replaced { _ = try destroy(name, in: descriptor) }
    return .replaced
  }

  /// A directory is renamed first, so that its tool never sees a part of it.
  private func deleteInPlace(_ place: FolderRoot.Place, _ status: stat) throws(SystemError) {
    guard status.isFolder else { return try unlink(place.name, in: place.folder, status) }
    let name = FolderRules.leftoverPrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
    if try rename(place, to: name, in: root.descriptor) {
      try discardLeftover(name)
    } else {
      _ = try destroy(place.name, in: place.folder)
    }
  }

  /// Deletes a directory in the root that was renamed for its deletion.
  func discardLeftover(_ name: String) throws(SystemError) { _ = try destroy(name, in: root.descriptor) }

  /// Returns false if it can only be deleted where it is.
  private func rename(_ place: FolderRoot.Place, to name: String, in folder: Int32) throws(SystemError) -> Bool {
    if renameat(place.folder, place.name, folder, name) == 0 { return true }
    // The folder may need another block for the name. Within one mount, EXDEV means another project's quota, or a directory
    // in a lower layer of an overlay.
    let error = SystemError()
    let isSameMount = error.code == EXDEV && Mount.id(of: place.folder).map { $0 == Mount.id(of: folder) } == true
    guard isSameMount || error.code == ENOSPC || error.code == EDQUOT else { throw error }
    return false
  }

  /// Never replaces another file. Folders on the way may have been removed, and get the rights of the root.
  package func restore(_ name: String, to path: FolderPath) throws(SystemError) -> Restoration {
    guard has(name) else { return .notInTrash }
    let model = try root.status([])
    let place = try root.place(path) { parent, name in
      // Sandboxes refuse the set-group-ID bit here, and a folder inherits it anyway.
      guard mkdirat(parent, name, model.st_mode & 0o777) == 0 else { return }
      // The umask may have taken the group's right to write. If these calls are refused, the file is restored all the same.
      if geteuid() == 0 { fchownat(parent, name, model.st_uid, model.st_gid, AT_SYMLINK_NOFOLLOW) }
      guard let made = try? stat(name, in: parent), made.st_mode & 0o777 != model.st_mode & 0o777 else { return }
      fchmodat(parent, name, model.st_mode & 0o7777, AT_SYMLINK_NOFOLLOW)
    }
    return try putBack(name, at: place)
  }

  /// A link, unlike a rename, is refused for another user's file (fs.protected_hardlinks). But NFS has no rename that
  /// spares an existing name.
  private func putBack(_ name: String, at place: FolderRoot.Place) throws(SystemError) -> Restoration {
    defer { extendLifetime(place) }
    if leasehold_rename_new(descriptor, name, place.folder, place.name) == 0 { return .restored }
    if errno == EINVAL || errno == ENOSYS {
      if linkat(descriptor, name, place.folder, place.name, 0) == 0, unlinkat(descriptor, name, 0) == 0 {
        return .restored
      }
      if (try? stat(place.name, in: place.folder)) != nil { return .replaced }
      if renameat(descriptor, name, place.folder, place.name) == 0 { return .restored }
    }
    guard errno == EEXIST else { throw SystemError() }
    return .replaced
  }

  /// Returns the bytes of the blocks that were unlinked; nil if nothing of this name is there, because it has been restored.
  package func discard(_ name: String) throws(FolderError) -> Int64? {
    guard hasFolder else { return nil }
    var name = name
    if !name.hasSuffix(Self.partialSuffix), (try? stat(name, in: descriptor))?.isFolder != false,
      renameat(descriptor, name, descriptor, name + Self.partialSuffix) == 0 || errno == ENOENT
    {
      name += Self.partialSuffix
    }
    var path: String { root.shown(Self.path.appending(name: name.utf8)) }
    if !failures.isEmpty { failures[path] = nil }
    do { return try destroy(name, in: descriptor) } catch {
      if error.code == ENOENT { return nil }
      let isTooDeep = error.code == ENAMETOOLONG
      let reason = isTooDeep ? "it is more than \(FolderRules.maxDepth) folders deep" : error.description
      failures[path] = reason
      throw FolderError(path: path, reason: reason)
    }
  }

  /// Unlinks a file, or a directory with all that is in it. It follows no link, and enters no other mount. After an error
  /// it goes on with the rest.
  private func destroy(_ name: UnsafePointer<CChar>, in parent: Int32, depth: Int = 0) throws(SystemError) -> Int64 {
    guard depth <= FolderRules.maxDepth + 1 else { throw SystemError(ENAMETOOLONG) }
    let status = try stat(name, in: parent)
    var bytes = status.isFolder || status.st_nlink == 1 ? status.diskBytes : 0
    if status.isFolder {
      guard !root.isMount(name, in: parent, status) else { throw SystemError(EBUSY) }
      // Go and Bazel leave folders without the right to write.
      if status.st_mode & S_IRWXU != S_IRWXU { allowWrites(name, in: parent, status) }
      let listing = try FolderListing(openat(parent, name, FolderRoot.folderFlags), order: .inodes)
      var failure: SystemError?
      while let inner = try listing.next() {
        do { bytes += try destroy(inner, in: listing.descriptor, depth: depth + 1) } catch {
          if error.code != ENOENT { failure = error }
        }
      }
      if let failure { throw failure }
    }
    try unlink(name, in: parent, status)
    return bytes
  }

  func unlink(_ name: UnsafePointer<CChar>, in parent: Int32, _ status: stat) throws(SystemError) {
    guard unlinkat(parent, name, status.isFolder ? AT_REMOVEDIR : 0) == 0 else { throw SystemError() }
    root.didUnlink(status)
  }

  /// If that is not permitted, the next step fails with the reason.
  private func allowWrites(_ name: UnsafePointer<CChar>, in parent: Int32, _ status: stat) {
    let folder = openat(parent, name, FolderRoot.passingFlags)
    guard folder >= 0 else { return }
    defer { close(folder) }
    // The C library's `fchmodat` goes through /proc/self, which is wrong for a thread with its own descriptors.
    chmod("/proc/thread-self/fd/\(folder)", status.st_mode & 0o777 | S_IRWXU)
  }

  /// Restores all parts of an entry or none, with its tool's locks. Throws EBUSY while the tool holds one.
  package func restore(_ record: TrashRecord) throws(SystemError) -> Restoration {
    guard let locks = try ToolLocks(record.locks, in: root) else { throw SystemError(EBUSY) }
    defer { extendLifetime(locks) }
    guard record.parts.allSatisfy({ has($0.name) }) else { return .notInTrash }
    guard record.parts.allSatisfy({ (try? root.status($0.path)) == nil }) else { return .replaced }
    // In this order, an interruption leaves what an interrupted deletion would.
    for part in record.parts.reversed() {
      if case let result = try restore(part.name, to: part.path), result != .restored { return result }
    }
    return .restored
  }

  /// Deletes the trash with all that is in it.
  package func remove() throws(SystemError) { _ = try destroy(FolderRules.trashName, in: root.descriptor) }

  /// Lists what earlier runs have left. The records are indexed by the name of their first part.
  /// `report` gets a message for each file of records that cannot be read.
  package func leftovers(report: (String) -> Void) throws(FolderError) -> (
    items: [TrashQueue.Item], records: [String: TrashRecord]
  ) {
    var (items, records): ([TrashQueue.Item], [String: TrashRecord]) = ([], [:])
    guard hasFolder else { return (items, records) }
    do throws(SystemError) {
      let listing = try root.list(Self.path)
      while let name = try listing.next() {
        guard let status = try? stat(name, in: descriptor),
          !name.nameBytes.starts(with: EmptiedFolders.recordPrefix.utf8),
          !name.nameBytes.starts(with: ReleaseMark.namePrefix.utf8),
          !name.nameBytes.elementsEqual(Self.bareMark.utf8)
        else { continue }
        if name.nameBytes.starts(with: TrashRecord.filePrefix.utf8) {
          let file = String(cString: name)
          do throws(SystemError) {
            for record in try index?.adopt(file, status) ?? [] { records[record.parts[0].name] = record }
          } catch {
            // A running janitor may have removed it just now.
            if error.isAbsence { continue }
            report(
              "cannot read \(root.shown(Self.path))/\(file): \(error). The entries that it names cannot be restored until this user can read it"
            )
          }
          continue
        }
        guard let entry = root.measure(Self.path.appending(name: name.nameBytes)) else { continue }
        items.append(
          .init(
            name: String(cString: name), bytes: entry.ownBytes, inodes: entry.inodes,
            movedAtMilliseconds: status.times.changed))
      }
    } catch {
      throw FolderError(path: root.shown(Self.path), reason: error.description)
    }
    return (items.sorted { $0.movedAtMilliseconds < $1.movedAtMilliseconds }, records)
  }
}

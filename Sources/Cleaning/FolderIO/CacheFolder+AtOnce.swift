import FolderCore
import Glibc
import Primitives
import SystemCalls

/// Deletion without a grace period, for `clean` and on a disk that is short. A folder without a trash only finds out what would happen.
extension CacheFolder {
  /// The kernel's events are taken again after this many files, which is a fraction of a millisecond.
  private static let filesPerLook = 32

  /// Deletes an entry if the verdict permits it. Returns why it stays, or nil. `walk` is given if it has just returned the entry.
  package func removeAtOnce(_ entry: FolderEntry, _ request: DeletionRequest, from walk: FolderWalk? = nil)
    -> KeepReason?
  {
    // The caller sees to the order among files with references, so each of them goes alone.
    guard entry.membership == nil || entry.hasReferences else {
      return trash == nil ? reasonToKeepUnit(entry, request) : removeUnit(entry, request)
    }
    if let file = walk?.lastFile { return removeFile(entry, request, file.name, in: file.folder, file.status) }
    do {
      let place = try root.place(entry.path)
      defer { extendLifetime(place) }
      let status = try stat(place.name, in: place.folder)
      guard status.isFile else { return .written }
      // The links are those that the walk has found. The times may be newer.
      var current = entry
      current.times = root.times(of: status)
      return removeFile(current, request, place.name, in: place.folder, status)
    } catch { return error.isAbsence ? nil : .undeletable(error.description) }
  }

  /// Unlinks files of one watched folder with two system calls each, by the role that the tracker has for that folder. The
  /// result lacks each file that is not that simple, or stays: `remove` then decides.
  package func unlinkPlainFiles(_ files: [(path: FolderPath, request: DeletionRequest)], in parent: FolderPath)
    -> [FolderEntry?]
  {
    guard let tracker, trash != nil, let first = files.first, let place = try? root.place(first.path) else { return [] }
    defer { extendLifetime(place) }
    // The kernel reports no mount.
    guard let status = try? stat(".", in: place.folder) else { return [] }
    let folders = sequence(first: parent, next: \.parentPath).prefix { !$0.isEmpty }
    guard !folders.contains(where: { root.isMount($0.cString, in: root.descriptor, status) }) else { return [] }
    closeJudgement()
    var entries: [FolderEntry?] = []
    entries.reserveCapacity(files.count)
    for part in files.parts(of: Self.filesPerLook) {
      // The look at the processes may take long, so the kernel's events are taken after it.
      openFiles.refresh()
      tracker.catchUp()
      guard let role = tracker.role(ofFolder: parent), role.isOpenOrPlain else { break }
      for file in part { entries.append(unlinkPlainFile(file.path, file.request, in: place.folder, role)) }
    }
    return entries
  }

  private func unlinkPlainFile(
    _ path: FolderPath, _ request: DeletionRequest, in folder: Int32, _ folderRole: FolderRules.Role
  ) -> FolderEntry? {
    let role = rules.role(ofFile: path, in: folderRole)
    guard role.protection == nil, role.membership == nil else { return nil }
    let name = path.lastName.cString
    guard let status = try? stat(name, in: folder), status.isFile, status.st_nlink == 1 else { return nil }
    guard rules.protection(ofLaterFile: path, isExecutable: status.isExecutable) == nil else { return nil }
    let entry = root.entry(path, status)
    guard removeFile(entry, request, name, in: folder, status) == nil else { return nil }
    tracker?.willMove(path)
    forget(path)
    return entry
  }

  private func removeFile(
    _ entry: FolderEntry, _ request: DeletionRequest, _ name: UnsafePointer<CChar>, in folder: Int32, _ status: stat
  ) -> KeepReason? {
    var facts = facts(about: entry, request, checksProcesses: false)
    if !rules.settings.opensNoEntries {
      openFiles.refresh()
      facts.isHeld = openFiles.contains(entry.path, status, in: root)
    }
    if let reason = facts.verdict.reason { return reason }
    do { try trash?.unlink(name, in: folder, status) } catch {
      if error.code != ENOENT { return .undeletable(error.description) }
    }
    return nil
  }

  /// Asks all that `remove` asks, and changes nothing.
  private func reasonToKeepUnit(_ entry: FolderEntry, _ request: DeletionRequest) -> KeepReason? {
    let opensEntries = !rules.settings.opensNoEntries
    var facts = facts(about: entry, request, checksProcesses: opensEntries)
    guard opensEntries, facts.verdict.reason == nil else { return facts.verdict.reason }
    do {
      let pointers = try pointers(to: entry)
      if pointers.contains(where: { rules.isExcluded($0, isFolder: false) }) {
        facts.entry.protection = .excluded
      }
      let isLocked = try ToolLocks(entry.membership?.locks ?? [], in: root) == nil
      facts.isLockedByTool = isLocked && !mayPassLocks(facts, pointers: pointers)
    } catch { facts.entry.obstacle = error.description }
    return facts.verdict.reason
  }

  private func removeUnit(_ entry: FolderEntry, _ request: DeletionRequest) -> KeepReason? {
    guard case .stays(let facts) = remove(entry.path, request, as: "") else { return nil }
    return facts.verdict.reason
  }

  /// Deletes a directory that was renamed for its deletion. Returns why it stays, or nil.
  package func discardLeftover(_ path: FolderPath) -> KeepReason? {
    do { try trash?.discardLeftover(path.pathText) } catch {
      return error.isAbsence ? nil : .undeletable(error.description)
    }
    return nil
  }
}

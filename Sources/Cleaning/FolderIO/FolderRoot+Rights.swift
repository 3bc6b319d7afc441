import FolderCore
import Glibc
import SystemCalls

extension FolderRoot {
  /// Why this user cannot delete in the folder; nil if that is permitted, or the folder is gone.
  func refusal(toClean folder: FolderPath) -> SystemError? {
    guard let place = try? place(folder) else { return nil }
    defer { extendLifetime(place) }
    guard faccessat(place.folder, place.name, R_OK | W_OK | X_OK, AT_EACCESS) != 0 else { return nil }
    return errno == EACCES || errno == EROFS ? SystemError() : nil
  }

  /// Why nothing can be deleted here; nil if the root can be written.
  package var closure: FolderError? {
    guard let refusal = refusal(toClean: []) else { return nil }
    let readOnlyRemedy = "mount it for writing; under systemd, add ReadWritePaths=\(path) to the unit, and restart it"
    return FolderError(
      path: path, reason: "nothing in it can be deleted: \(refusal)",
      remedy: refusal.code == EROFS ? readOnlyRemedy : rightsRemedy(for: path))
  }
}

/// Lets this process read and delete what a server writes to the root, now and in the folders that it makes later.
package func rightsRemedy(for root: String) -> String {
  let id = sharedGroup(of: root)
  let group = getgrgid(id).map { String(cString: $0.pointee.gr_name) } ?? "\(id)"
  let folder = resolvedPath(root).shellWord
  return """
    run `sudo chgrp -R \(group.shellWord) \(folder) && sudo chmod -R g+rwX \(folder) && \
    sudo find \(folder) -type d -exec chmod g+s {} +`, and let the server give the group the right to write \
    (nginx: `dav_access user:rw group:rw all:r;`)
    """
}

/// The root keeps its group if this process is in it, because the server may have no other way in.
private func sharedGroup(of root: String) -> gid_t {
  var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
  var status = stat()
  guard getgroups(Int32(groups.count), &groups) >= 0, stat(root, &status) == 0 else { return getegid() }
  return groups.contains(status.st_gid) ? status.st_gid : getegid()
}

import Glibc

/// Makes a janitor run only as the owner of the cache's directory. It can then delete what the cache could have
/// deleted, and no more.
package enum JanitorUser {
  package enum Decision: Hashable, Sendable {
    case runs
    /// The process is root, and becomes the owner.
    case becomes(user: UInt32, group: UInt32)
    case refuses(String)
  }

  package static func decide(path: String, owner: UInt32, group: UInt32, effectiveUser: UInt32) -> Decision {
    if owner == effectiveUser { return .runs }
    if effectiveUser == 0 { return .becomes(user: owner, group: group) }
    return .refuses(
      "\(path) belongs to \(name(owner)), but this runs as \(name(effectiveUser)): run the janitor as \(name(owner))")
  }

  /// Checks the user, and gives up root's rights for good if necessary. Must be called before any thread is started.
  package static func assume(ownerOf path: String) throws(JanitorError) {
    var status = stat()
    guard stat(path, &status) == 0 else { throw .directory(path, describe(errno)) }
    switch decide(path: path, owner: status.st_uid, group: status.st_gid, effectiveUser: geteuid()) {
    case .runs: return
    case .refuses(let reason): throw .user(reason)
    case .becomes(let user, let group):
      // The owner's groups give access to the event socket. A user without an entry has no groups.
      let hasGroups = getpwuid(user).map { initgroups($0.pointee.pw_name, group) } ?? setgroups(0, nil)
      guard hasGroups == 0, setgid(group) == 0, setuid(user) == 0, setuid(0) != 0 else {
        throw .user("cannot become \(name(user)), the owner of \(path): \(describe(errno))")
      }
    }
  }

  static func name(_ user: UInt32) -> String {
    guard let entry = getpwuid(user) else { return "user \(user)" }
    return String(cString: entry.pointee.pw_name)
  }
}

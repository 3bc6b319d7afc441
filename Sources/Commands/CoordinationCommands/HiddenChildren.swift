import CommandSupport
import Glibc

/// Finds children of this process without /proc, by asking the kernel about one ID after the other.
enum HiddenChildren {
  /// Linux's `PID_MAX_LIMIT`.
  private static let maxProcessIDs: pid_t = 4_194_304
  /// The search goes on so far behind the first child. A search of all IDs would take a second.
  private static let furtherIDs: pid_t = 32_768

  /// At least one child, if there is any. IDs are given out in a circle, so the search begins at this process.
  static func find() -> [pid_t] {
    let ownID = getpid()
    var found: [pid_t] = []
    var lastOffset = maxProcessIDs
    var offset: pid_t = 1
    while offset < lastOffset {
      let id = (ownID + offset) % maxProcessIDs
      if ChildProcess.isChild(id) {
        found.append(id)
        lastOffset = min(lastOffset, offset + furtherIDs)
      }
      offset += 1
    }
    return found
  }
}

/// Owner, group and mode of a file or folder, and how to give a user access to it.
package struct FileRights: Hashable, Sendable {
  package enum Need: UInt32, Hashable, Sendable {
    /// Needed on a folder, to reach its contents.
    case enter = 1
    /// Needed on a socket.
    case write = 2
    case read = 4

    fileprivate var letter: String {
      switch self {
      case .enter: "x"
      case .write: "w"
      case .read: "r"
      }
    }
  }

  package var path: String
  package var owner: String
  package var group: String
  /// The nine bits for owner, group and others.
  package var mode: UInt32

  package init(path: String, owner: String, group: String, mode: UInt32) {
    self.path = path
    self.owner = owner
    self.group = group
    self.mode = mode
  }

  /// `www-data:adm, mode 0640`.
  package var summary: String { "\(owner):\(group), mode 0\(String(mode, radix: 8))" }

  /// How to give access to a user who has none.
  package func remedy(for user: String, _ need: Need) -> String {
    let fact = "\(path) belongs to \(summary)"
    // A log file is no reason to add a user to root's group.
    if mode >> 3 & need.rawValue != 0, group != "root" {
      return
        """
        \(fact): the user \(user) has to join the group \(group) (usermod -aG \(group) \(user)), which takes \
        effect at that user's next login or when the service restarts
        """
    }
    return
      """
      \(fact): give the user \(user) access through one of that user's groups (chgrp GROUP \(path); chmod \
      g+\(need.letter) \(path))
      """
  }
}

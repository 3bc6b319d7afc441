import Primitives

/// An authenticated user, and the auth revision at the time of authentication.
package struct AuthStamp: Hashable, Sendable {
  package var user: Bytes
  package var revision: UInt64

  package init(user: Bytes, revision: UInt64) {
    self.user = user
    self.revision = revision
  }
}

/// The originator of a command while authentication is enabled. A command that needs an author and has none is
/// rejected. While authentication is disabled, commands have no author and no byte for one.
package enum Author: Hashable, Sendable {
  /// The user's permissions are checked when the command is applied, on every member.
  case user(AuthStamp)
  /// Several users, whose permissions the member has checked at this revision.
  case judged(authRevision: UInt64)
  /// The member itself, with all permissions: for its own work, such as that of a sidecar in the same process.
  case member
}

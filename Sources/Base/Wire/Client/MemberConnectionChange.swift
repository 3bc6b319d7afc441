/// What becomes of a connection to a member of a cluster. Nothing follows `refused` and `closed`.
package enum MemberConnectionChange {
  /// Calls with this metadata are the user's.
  case ready(metadata: [(name: String, value: String)])
  /// The member does not accept the user.
  case refused(String)
  /// The connection has ended, or takes no further calls.
  case closed(String)
}

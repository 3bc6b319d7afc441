import Glibc

/// Finds the sidecar for locks, cancels, confirmations and services if none is named. All commands on a machine must
/// find the same store, so a node that is set up here is chosen also while it is down.
enum SharedSidecar {
  /// Nil if no node is set up or running here.
  static func address(hasTLS: Bool) -> String? {
    guard !hasTLS else { return LocalSidecar.address }
    let package = LocalSidecar.isPackageInstalled ? [LocalSidecar.socket] : []
    if !usedMembers.isEmpty { return choose(among: package + usedMembers) }
    let port = LocalSidecar.probe(LocalSidecar.port)
    if port == .plain { return LocalSidecar.address }
    if !LocalSidecar.hasSocket, let near = LocalSidecar.onlyNearSocket { return "unix:\(near)" }
    if let address = choose(among: package + LocalSidecar.memberFolders.map(socket)) { return address }
    return port == .closed && LocalSidecar.nearFolders.isEmpty ? nil : LocalSidecar.address
  }

  /// Warns if another command may have chosen the other of two nodes.
  static func warnOfRival(to address: String) {
    guard LocalSidecar.isPackageInstalled, address.hasPrefix("unix:"), address != "unix:\(LocalSidecar.socket)" else {
      return
    }
    SidecarClient.warnOnce(
      "the package's service does not answer, so this uses the node at \(address): to choose, set LEASEHOLD_API")
  }

  /// The sockets of the members in the folder `cluster` that have run there.
  private static var usedMembers: [String] {
    LocalSidecar.memberFolders.filter { access("\($0)/data", F_OK) == 0 }.map(socket)
  }

  private static func socket(in folder: String) -> String { "\(folder)/api.sock" }

  /// A socket that this user may not open is not passed over, because other users' locks are behind it.
  private static func choose(among sockets: [String]) -> String? {
    let present = sockets.first { LocalSidecar.accepts(path: $0) || (access($0, W_OK) != 0 && errno == EACCES) }
    return (present ?? sockets.first).map { "unix:\($0)" }
  }
}

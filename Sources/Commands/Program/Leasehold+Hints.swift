import FolderCommands
import LeaseholdCoordinationCommands
import LeaseholdNodeAccess

extension Leasehold {
  /// What to type in place of an obvious guess. A guess is a command or a flag, after the commands that it belongs to.
  static let hints = CommandHints([
    (["status", "health", "check", "ping"], "`leasehold doctor` checks the node, and `leasehold show` shows a cache."),
    (["version", "-v", "-V"], "`leasehold --version` prints the version."),
    (["serve", "server", "start", "daemon", "up"], startOfNode),
    (["run"], "\(startOfNode) `leasehold pipeline run` runs a job that can be cancelled."),
    (["stop", "restart", "down"], "A node stops at SIGTERM. For the package, use `systemctl` with leasehold-node."),
    (["init", "setup"], "`leasehold cluster init` writes a config file and certificates."),
    (["list", "keys", "entries", "leases", "caches"], "`leasehold ls` lists the entries of each cache."),
    (["subscribers"], "`leasehold ls --subscribers` lists the subscribers."),
    (["get", "info", "inspect", "describe"], "`leasehold show` shows a cache, or the entry of a key."),
    (["stats", "metrics"], "`leasehold top` shows the present figures."),
    (["renew"], "`leasehold hit KEY` renews an entry's lease, and `leasehold cluster renew` the certificates."),
    (["touch", "refresh", "keepalive", "put", "add"], "`leasehold hit KEY` registers an entry, or renews its lease."),
    (["delete", "del", "rm", "remove", "expire", "revoke"], "`leasehold evict KEY` evicts an entry now."),
    (["gc", "prune", "purge", "clear"], "`leasehold clean DIR` deletes unused files, and `leasehold evict` entries."),
    (["cancel", "abort"], "`leasehold pipeline cancel ID` cancels a pipeline."),
    (["approve"], "`leasehold confirm approve ID` approves a confirmation."),
    (["reject", "deny"], "`leasehold confirm reject ID` rejects a confirmation."),
    (["backup", "save", "dump"], "`leasehold snapshot save FILE` makes a backup."),
    (["restore"], "`leasehold snapshot restore` restores a backup, and `leasehold undo` deleted files."),
    (["ui", "web", "dashboard"], "`leasehold open` serves the web page."),
    (["callback", "callbacks"], "`callback` is a setting of a cache, which `leasehold node --help` describes."),
    (["locks"], LockCommand.listingAdvice),
    (["config", "ttl"], "`leasehold show` prints a cache's settings, and `leasehold set` changes them."),
    (
      ["--config", "--config-file", "-c"],
      "`leasehold node --config-file FILE` runs a node with a config file. Other commands find it, or take --api."
    ),
    (["--ignore-atime"], "`--ignore-times` treats a file's last write as its last use."),
    (["pipeline list"], "`leasehold pipeline ls` lists the cancelled pipelines."),
    (["confirm list"], "`leasehold confirm ls` lists the confirmations."),
    (["service list"], "`leasehold service ls` lists the services."),
    (["cluster status", "cluster ls", "cluster list"], "`leasehold doctor` checks the members."),
    (["snapshot save --api"], "`snapshot save` uses etcd's API: leave out --api, or give --endpoints."),
    (["janitor --api"], "`janitor` uses the event socket: leave out --api, or give --events."),
  ])

  private static var startOfNode: String {
    guard let flag = ClusterFolder.configFlagOfLocalMember() else { return "`leasehold node` runs the server." }
    return "`leasehold node \(flag)` runs the server."
  }
}

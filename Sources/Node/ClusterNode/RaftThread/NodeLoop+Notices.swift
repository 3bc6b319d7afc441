import LogStorage
import Logging
import NodeCore
import Raft

// Logs, counts and records what the member's core reports.

extension NodeLoop {
  func tell(_ notice: Notice) {
    switch notice {
    case .leads(let term, let clock):
      logger.info("leading", metadata: ["term": "\(term)", "lease-clock": "\(clock)"])
    case .noLongerLeads: logger.info("no longer leading", metadata: ["term": "\(core.raft.term)"])
    case .expiring(let leases, let lag): published.observe(expiryBatch: leases, lagMilliseconds: lag)
    case .diskIsStuck(let successor):
      logger.warning("log writes have stalled: transferring leadership", metadata: ["successor": "\(successor)"])
    case .quotaAlarm(.activate):
      logger.warning(
        "no space left: the quota is used up",
        metadata: ["quota-bytes": "\(quota.limitBytes ?? 0)", "used-bytes": "\(quota.usedBytes)"])
    case .autoCompaction(let revision): logger.info("auto compaction", metadata: ["revision": "\(revision)"])
    case .quotaAlarm(.deactivate):
      logger.warning("there is space again within the quota", metadata: ["used-bytes": "\(quota.usedBytes)"])
    case .corrupt(let index, let own, let agreed):
      published.noteCorruption()
      logger.critical(
        "this member's state differs from the cluster's; it serves no requests until it is replaced",
        metadata: ["index": "\(index)", "hash": "\(own)", "agreed-hash": "\(agreed)"])
    case .dataIsConfirmed: directory.confirm(logger)
    case .dataIsLost(let loss):
      // The next start must not trust this directory either, even if no member remembers by then.
      do throws(StorageError) { try directory.markUnconfirmed() } catch { logger.error("\(error)") }
      milestones.note(loss)
    case .removed:
      if milestones.end.note() { logger.critical("this member has been removed from the cluster and is shutting down") }
    }
  }
}

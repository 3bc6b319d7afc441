import CacheSidecar
import DeliveryCore
import InsightCore
import Primitives

extension WhyAPI {
  /// One sentence for each subscriber that has not acknowledged this eviction.
  func sentences(aboutWaitersOf sequence: UInt64, in cache: String) async -> [String] {
    let directory = sidecar.hub.directory
    let names = directory.waiters(for: sequence, cache: cache).filter {
      directory.records[$0]?.cursor.contains(sequence) != true
    }
    let isAnsweredByAll: Bool = directory.isAcknowledgedByAll(sequence, cache: cache)
    if isAnsweredByAll, directory.awaitsFirstCallback(in: cache) {
      return ["It waits for the cache's callback, whose socket has never had a listener."]
    }
    var reports: [String: CallbackReport] = [:]
    for one in await sidecar.hub.statistics() where one.isConnected { reports[one.name] = one.callback }
    if names.contains(where: { reports[$0] == nil && SubscriberRole($0).callback != nil }) {
      let caches = await otherMembers.checkups().values.flatMap { $0?.caches ?? [] }
      for one in caches.flatMap(\.subscribers) where one.isConnected { reports[one.name] = one.callback }
    }
    return names.sorted().map { name in
      if let failure = reports[name]?.failures.first(where: { $0.sequence == sequence }) {
        let tries = failure.tries == 1 ? "1 try" : "\(failure.tries) tries"
        return "It waits for \(name), which has made \(tries). At the last one, \(failure.reason)."
      }
      if let problem = reports[name]?.calls { return "It waits for \(name), whose calls fail: \(problem.reason)." }
      return "It waits for \(name). If that lasts, `leasehold doctor` names the cause."
    }
  }
}

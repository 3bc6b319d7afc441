import Primitives
import SidecarCore

/// Chooses the names under which the janitors of one process subscribe. The first machine with a root for a cache has
/// `janitor-CACHE`, and each further one `janitor-CACHE@MACHINE`.
package struct JanitorNaming: Sendable {
  package let holder: JanitorHolder
  private let machine: String
  /// Nil on etcd, where nothing shows that a sidecar has gone for good.
  private let members: Set<UInt64>?

  package init(member id: UInt64, name: String, among members: Set<UInt64>) {
    holder = .member(id: id)
    machine = name
    self.members = members
  }

  package init(machine: String) {
    holder = .machine(machine)
    self.machine = machine
    members = nil
  }

  /// Whether no other process can want a name now.
  package var isAlone: Bool { members?.count == 1 }

  /// The name that this process has already. `holders` are those of all janitors, by name.
  package func heldName(in cache: String, holders: [String: JanitorHolder]) -> String? {
    let ofCache: SubscriberRole.Kind = .janitor(stem: CacheRoots.janitor(of: cache))
    return holders.filter { $0.value == holder && SubscriberRole($0.key).kind == ofCache }.keys.min()
  }

  /// The name to take. A member that was replaced or restored goes on under the name that evictions wait for.
  package func newName(in cache: String, holders: [String: JanitorHolder], subscribers: Set<String>) -> String {
    let plain: String = CacheRoots.janitor(of: cache)
    let prefix: String = CacheRoots.prefixOfAttachedJanitors(of: cache)
    let own: String = prefix + machine
    let isOwnUsable: Bool = Subscription.isValidName(own + SubscriberRole.dryRunSuffix) && isFree(holders[own])
    if isOwnUsable, subscribers.contains(own) { return own }
    if isFree(holders[plain]) { return plain }
    return isOwnUsable ? own : prefix + String(CRC32C.checksum(holder.value.array), radix: 16)
  }

  private func isFree(_ present: JanitorHolder?) -> Bool {
    guard let present else { return true }
    guard let members else { return false }
    return !present.isAmong(members)
  }
}

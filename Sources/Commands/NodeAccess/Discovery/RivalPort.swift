import CommandSupport
import HostSupport
import LeaseholdServiceSupport
import NodeChoice

/// A default port that a command would take, and that has another store than the package's service. Neither may win, because
/// users may have locks in both.
///
/// The stores are compared if both answer. Otherwise the service's settings decide, and without those the command takes the port.
package struct RivalPort {
  private let search: NodeSearch
  private let port: MachineFacts.Port
  private let service: LocalNode

  /// Nil unless the search has chosen a rival at the port of the sidecar's API.
  package static func atAPIPort(_ search: NodeSearch) -> RivalPort? {
    guard let candidate = RivalPort(search, at: .apiPort) else { return nil }
    let canCompare = candidate.port == .plain && candidate.service.state == .running
    if canCompare, let own = StatusProbe(socket: LocalSidecar.socket).epoch,
      let other = StatusProbe(port: LocalSidecar.port).epoch
    {
      return own == other ? nil : candidate
    }
    return candidate.isForeignBySettings ? candidate : nil
  }

  /// Nil unless the search has chosen a rival at the port of etcd's API. `cluster` has the command's credentials.
  package static func atStorePort(_ search: NodeSearch, _ cluster: ClusterOptions) async throws -> RivalPort? {
    guard let candidate = RivalPort(search, at: .storePort) else { return nil }
    var comparison = StoreComparison.unknown
    if candidate.service.state == .running {
      let sidecar = try APIOptions.parse([]).client(at: candidate.service.apiAddress)
      comparison = try await StoreComparison(SidecarCalls(sidecar), cluster.reaching(search.node))
    }
    switch comparison {
    case .same: return nil
    case .different: return candidate
    case .probablyDifferent, .unknown: return candidate.isForeignBySettings ? candidate : nil
    }
  }

  private init?(_ search: NodeSearch, at place: LocalNode.Place) {
    guard search.node.place == place, let port = search.choice.disputedPort(for: search.question, on: search.facts),
      let service = search.facts.service, service.state != .stopped || Self.isStoppedServiceInUse
    else { return nil }
    self.search = search
    self.port = port
    self.service = service
  }

  /// Many have the package, and have disabled its service or never run it.
  private static var isStoppedServiceInUse: Bool {
    if LocalNode.hasSystemd { return LocalNode.enabledUnit != nil }
    return [LocalSidecar.folder, LocalSidecar.dataFolder].contains(where: MachineSurvey.mayExist)
  }

  private var isForeignBySettings: Bool { ServiceAddresses(of: service)?.mayOwn(search.node.place, port) == false }

  // MARK: Messages

  var refusal: CommandFailure { CommandFailure("\(conflict), so this command does not choose: \(ways)", code: .usage) }

  package var conflict: String {
    let state = service.state == .stopped ? " (stopped)" : ""
    return "\(portAddress) has another store than \(service.name)\(state)"
  }

  /// How to name each of the two.
  package var ways: String {
    let settings = ServiceAddresses(of: service)
    let portURL = (port == .secure ? "https://" : "") + portAddress
    let toPort = search.node.place == .apiPort ? Self.naming(api: portURL) : naming(endpoints: portURL)
    let toService: String
    if [.backup, .store].contains(search.question.purpose) {
      let configured = search.facts.serviceHasStoreSocket ? nil : settings?.endpoints
      toService = naming(endpoints: configured ?? "unix://\(service.storeSocket)")
    } else {
      let configured = service.state == .elsewhere ? settings?.apiAddress : nil
      toService = Self.naming(api: configured ?? service.apiAddress)
    }
    return "for the service, \(toService); for that port, \(toPort)"
  }

  private var portAddress: String { search.node.place == .apiPort ? LocalSidecar.address : LocalSidecar.storeAddress }

  private static func naming(api address: String) -> String {
    "give --api \(address.shellWord) or set LEASEHOLD_API to that"
  }

  /// `cluster replace` has no flag for the endpoints.
  private func naming(endpoints: String) -> String {
    guard search.question.purpose != .store else { return "set ETCDCTL_ENDPOINTS=\(endpoints.shellWord)" }
    return "give --endpoints \(endpoints.shellWord) or set ETCDCTL_ENDPOINTS to that"
  }
}

extension NodeSearch {
  /// Throws if another sidecar's port would take the place of the package's service.
  package func refuseRivalAPI() throws {
    if let rival = RivalPort.atAPIPort(self) { throw rival.refusal }
  }

  /// Throws if another store's port would take the place of the package's service.
  package func refuseRivalStore(_ cluster: ClusterOptions) async throws {
    if let rival = try await RivalPort.atStorePort(self, cluster) { throw rival.refusal }
  }
}

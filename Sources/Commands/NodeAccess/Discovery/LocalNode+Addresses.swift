import Glibc
import HostSupport
import LeaseholdServiceSupport
import NodeChoice

/// Where a node that was found listens, and what messages say about it.
extension LocalNode {
  var apiSocket: String { "\(folder ?? LocalSidecar.folder)/api.sock" }
  package var eventSocket: String { "\(folder ?? LocalSidecar.folder)/events.sock" }

  /// The socket of etcd's API, for the service and for a node in a folder.
  var storeSocket: String {
    if let folder { return "\(folder)/etcd.sock" }
    if MachineSurvey.mayExist(LocalSidecar.etcdSocket) { return LocalSidecar.etcdSocket }
    return ServiceAddresses(of: self)?.storeSocket ?? LocalSidecar.etcdSocket
  }

  /// Nil unless `LEASEHOLD_API` names a socket that is called `api.sock`.
  static var storeSocketBesideVariable: String? {
    guard let address = NodeSearch.variable, address.hasPrefix("unix:") else { return nil }
    let path: Substring = address.dropFirst("unix:".count)
    guard let name = path.split(separator: "/").last, name == "api.sock" else { return nil }
    return "\(path[..<name.startIndex])etcd.sock"
  }

  /// The address as `--api` takes it. Watches have their own.
  package var apiAddress: String { place == .apiPort ? LocalSidecar.address : "unix:\(apiSocket)" }

  package var name: String {
    switch place {
    case .flag, .variable, .endpoints: "the node that you have named"
    case .watch: "your watch"
    case .apiPort: "the node at \(LocalSidecar.address)"
    case .storePort: "the store at \(LocalSidecar.storeAddress)"
    case .service: "the package's service in \(LocalSidecar.folder)"
    case .dataFolder("."): "the node in this folder"
    case .member(let folder), .dataFolder(let folder): "the node in \(folder)"
    }
  }

  /// What the user can do about a node that does not answer.
  package var remedy: String {
    guard state != .starting else { return "try again, or see its log" }
    switch place {
    case .member(let folder):
      return "start it with `leasehold node --config-file \("\(folder)/\(ClusterFolder.memberFile)".shellWord)`"
    case .dataFolder(let folder):
      return "start it in this folder with `leasehold \(folder == "sidecar" ? "sidecar" : "node")` and its former flags"
    case .service where ContainerImage.isPresent: return "see the log of Leasehold's container"
    case .service:
      let unit = Self.enabledUnit ?? "leasehold-node"
      return "start it with `sudo systemctl start \(unit)`, or see `systemctl status \(unit)`"
    default: return "see its log"
    }
  }

  package var condition: String { "\(name) \(state == .starting ? "is still starting" : "is not running")" }

  static var hasSystemd: Bool { access("/run/systemd/system", F_OK) == 0 }

  /// The package's unit that systemd is meant to run; nil if there is none.
  package static var enabledUnit: String? {
    guard hasSystemd else { return nil }
    return ["leasehold-node", "leasehold-sidecar"].first {
      access("/etc/systemd/system/multi-user.target.wants/\($0).service", F_OK) == 0
    }
  }
}

import CacheSidecar
import ClusterNode
import CommandSupport
import FoundationEssentials
import LeaseholdSettings
import SystemCalls

extension NodePage {
  init(_ settings: NodeSettings) {
    self.init(name: settings.name, version: Version.own, sidecar: settings.sidecar.map { Sidecar($0) })
  }
}

extension NodePage.Sidecar {
  init(_ settings: NodeSettings.Sidecar) {
    let isSecure = settings.access.certificateFile != nil
    var arguments: [String]
    var door: NodePage.Door?
    switch settings.api {
    case .unix(let path): arguments = ["--api", "unix:" + Self.absolute(path)]
    case .tcp(let host, let port):
      door = NodePage.Door(isSecure: isSecure, host: host, port: port)
      let name = ["0.0.0.0", "::", ""].contains(host) ? machineName() : host
      arguments = ["--api", "\(isSecure ? "https://" : "")\(name.contains(":") ? "[\(name)]" : name):\(port)"]
      if let file = settings.access.tokenFile { arguments += ["--token-file", Self.absolute(file)] }
    }
    self.init(door: door, command: (["leasehold", "open"] + arguments.map(\.shellWord)).joined(separator: " "))
  }

  private static func absolute(_ path: String) -> String {
    path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
  }
}

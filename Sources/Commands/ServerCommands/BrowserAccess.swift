import CacheSidecar
import HostSupport
import LeaseholdSettings
import Logging
import SidecarCore
import Synchronization
import Wire

/// Which web pages may use the ports of this process.
struct BrowserAccess {
  let browsers: NodeSettings.Browsers
  let logger: Logger

  /// For the sidecar's API on TCP, whose lists add to the rule.
  /// - Parameter host: the configured host of the listener.
  func toAPI(on host: String, isSecure: Bool) -> HTTPAccess {
    let rule = PageRule(
      origins: browsers.origins, names: Self.ownNames.union(browsers.hosts ?? []).union([host]),
      takesAnyHost: browsers.hosts == nil || isSecure)
    return HTTPAccess(pages: rule, refused: warning(naming: "--sidecar-cors and --sidecar-host-whitelist"))
  }

  /// For a client URL. A list of hosts has etcd's meaning, and replaces the rule's check of the host.
  func toClientPort(at url: ListenURL, of settings: NodeSettings) -> HTTPAccess {
    let listedHosts = browsers.hosts == [] ? nil : browsers.hosts
    var access = HTTPAccess(hosts: url.isSecure ? nil : listedHosts, origins: browsers.origins) { [logger] host in
      logger.warning(
        "rejecting HTTP request to prevent DNS rebinding attacks: see --host-whitelist", metadata: ["host": "\(host)"])
    }
    guard settings.acceptsAnybody(at: url) else {
      // No page gets here by itself, so etcd's default holds.
      if browsers.origins == [] { access.origins = nil }
      return access
    }
    var names = Self.ownNames
    for case .tcp(let host, _) in ([url] + settings.advertiseClientURLs).map(\.address) { names.insert(host) }
    let rule = PageRule(origins: browsers.origins, names: names, takesAnyHost: browsers.hosts != [] || url.isSecure)
    access.pages = HTTPAccess.Pages(rule, at: .client, refused: warning(naming: "--cors and --host-whitelist"))
    return access
  }

  private static var ownNames: Set<String> {
    let name = machineName()
    return [name, String(name.prefix { $0 != "." })]
  }

  /// Logs each origin or host once, and not at each request.
  private func warning(naming flags: String) -> @Sendable (String) -> Void {
    let reminders = Mutex(Reminders())
    return { [logger] subject in
      let now = SidecarClock.system.monotonicMilliseconds()
      guard reminders.withLock({ $0.isDue(subject, at: now) }) else { return }
      logger.warning("a web page's request was refused: see \(flags)", metadata: ["from": "\(subject)"])
    }
  }
}

extension NodeSettings {
  /// Whether this client URL is on TCP, and asks for no certificate.
  func acceptsAnybody(at url: ListenURL) -> Bool {
    guard case .tcp = url.address else { return false }
    return !url.isSecure || clientTLS?.trustedCAFile == nil
  }
}

import Glibc
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NodeChoice

/// What `doctor` finds on the machine around the package's service, which the service itself cannot see.
enum ServiceFindings {
  private static let webUser = "www-data"
  private static let serviceUser = "leasehold"
  private static let socketGroup = "leasehold"
  private static let cacheGroup = "leasehold-cache"

  /// One note for each default port at which commands refuse to choose.
  static func rivalPorts() async throws -> [Finding] {
    let api = RivalPort.atAPIPort(NodeSearch(NodeQuestion(.pipeline)))
    let store = try await RivalPort.atStorePort(NodeSearch(NodeQuestion(.lock)), ClusterOptions.parse([]))
    return [api, store].compactMap(\.self).map {
      Finding(.note, nil, .port, "\($0.conflict), so commands that would take that port refuse", remedy: $0.ways)
    }
  }

  /// A note if the web server's user has the sockets' group in place of the cache's. One that has both was given the sockets
  /// on purpose. The image has no web server.
  static func webUserAtSockets(_ checkup: Checkup) -> [Finding] {
    let users = members(of: socketGroup)
    guard users.contains(webUser), !members(of: cacheGroup).contains(webUser), !ContainerImage.isPresent else {
      return []
    }
    let roots = Set(checkup.caches.flatMap(\.folders).map(\.root).filter { $0.hasPrefix("/") })
    let text = """
      \(webUser) is in the group \(socketGroup), so every web application of this machine can approve confirmations, \
      cancel pipelines and delete entries
      """
    let remedy = """
      give the files a group of their own: `\(regrouping(roots.sorted(), for: users))`. Then, unless a web server \
      reports to a socket or is a proxy for the page: `sudo gpasswd -d \(webUser) \(socketGroup)`. Restart nginx, PHP and \
      other programs of the group afterwards
      """
    return [Finding(.note, nil, .config, text, remedy: remedy)]
  }

  /// All who can write to the folders now keep that right.
  private static func regrouping(_ roots: [String], for users: [String]) -> String {
    var commands = ["groupadd -f --system \(cacheGroup)"]
    commands += Set(users + [serviceUser]).sorted().map { "usermod -aG \(cacheGroup) \($0.shellWord)" }
    commands.append("systemctl try-restart leasehold-node leasehold-sidecar 'leasehold-janitor@*'")
    commands += roots.map { "chown -R --from=:\(socketGroup) :\(cacheGroup) \($0.shellWord)" }
    return commands.map { "sudo \($0)" }.joined(separator: " && ")
  }

  private static func members(of group: String) -> [String] {
    guard let list = getgrnam(group)?.pointee.gr_mem else { return [] }
    var names: [String] = []
    while let name = list[names.count] { names.append(String(cString: name)) }
    return names
  }
}

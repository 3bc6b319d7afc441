import CommandSupport
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives
import TextFormats

/// Tells a node that is starting from one that has stopped. In its first moments, a node has only its process to show.
struct ServerProcesses {
  /// How a server was started. Its first argument is `node` or `sidecar`.
  struct Start {
    var arguments: [String]
    var environment: [String: String] = [:]
  }

  private static let maxLockBytes = 64
  private static let maxMountTableBytes = 16 << 20

  /// The real paths of the folders in which nodes and sidecars will have their API's socket.
  private(set) var socketFolders: Set<String> = []
  /// The same for the socket of etcd's API.
  private(set) var storeFolders: Set<String> = []
  /// One of them will have its API at the usual port, without TLS.
  private(set) var hasPlainPort = false
  /// A watch will have its data where this user's commands look for it.
  private(set) var hasWatch = false

  /// Looks at the processes of the working directory.
  init() {
    let path = FileManager.default.currentDirectoryPath
    // Following a link could hang at another process's file server, so its text is compared first.
    for id in Self.ids where Self.link(at: "/proc/\(id)/cwd") == path {
      let words = Self.words(in: "cmdline", of: id)
      guard words.count > 1, words[0].contains("leasehold") else { continue }
      // A container may have the same path.
      guard Self.identity(of: "/proc/\(id)/cwd") == Self.identity(of: ".") else { continue }
      let arguments = Array(words.dropFirst(2))
      switch words[1] {
      case "node": add(NodeSettings.self, arguments, of: id)
      case "sidecar": add(SidecarSettings.self, arguments, of: id)
      case "watch": addWatch(arguments, of: id)
      default: break
      }
    }
  }

  private mutating func add<Kind: ServiceSettings>(_ kind: Kind.Type, _ arguments: [String], of id: pid_t) {
    // The config file may be a pipe, so it is not read. With wrong settings, the process is about to end.
    let reader = SettingsReader(Kind.definitions, reads: Kind.concerns)
    let environment = Self.environment(of: id)
    guard let raw = try? reader.inspect(arguments: arguments, environment: environment, readFile: { _ in "" }) else {
      return
    }
    if let file = raw.places.file { return addFolder(of: file, ifCalled: ClusterFolder.memberFile) }
    // The image's defaults make it the service, with other paths than its arguments suggest.
    if ContainerImage.isPresent(in: environment), raw.values["data-dir"] == nil { return }
    guard let settings = try? Kind(raw), let sidecar = settings.hosted else { return }
    if let node = settings as? NodeSettings, node.hasDefaultClientSocket {
      storeFolders.insert(resolvedPath(node.dataDirectory))
    }
    switch sidecar.api {
    case .unix(let path): addFolder(of: path, ifCalled: "api.sock")
    case .tcp(let host, let port):
      let isUsual = port == Int(LocalSidecar.port) && ["127.0.0.1", "localhost", "0.0.0.0"].contains(host)
      let sharesNetwork = Self.link(at: "/proc/\(id)/ns/net") == Self.link(at: "/proc/self/ns/net")
      if isUsual, sharesNetwork, sidecar.access.certificateFile == nil { hasPlainPort = true }
    }
  }

  private mutating func addFolder(of path: String, ifCalled name: String) {
    guard path.hasSuffix("/\(name)") else { return }
    socketFolders.insert(resolvedPath(String(path.dropLast(name.count + 1))))
  }

  private mutating func addWatch(_ arguments: [String], of id: pid_t) {
    let environment = Self.environment(of: id)
    let hasSameHome = ["HOME", "XDG_STATE_HOME"].allSatisfy {
      environment[$0] == ProcessInfo.processInfo.environment[$0]
    }
    if hasSameHome, !arguments.contains(where: { $0.hasPrefix("--data-dir") }) { hasWatch = true }
  }

  /// Whether the process that has last opened the watch's data still runs.
  static func hasProcess(_ watch: LocalWatch) -> Bool {
    let holder = try? WholeFile.text("\(watch.dataDirectory)/member/LOCK", maxBytes: maxLockBytes)
    guard let id = holder.flatMap({ pid_t($0.trimmed) }) else { return false }
    return words(in: "cmdline", of: id).dropFirst().first == "watch"
  }

  /// The node or sidecar that runs with the package's files. systemd makes the folder of the sockets before it starts one.
  static func service() -> Start? {
    guard let folder = identity(of: LocalSidecar.folder) else { return nil }
    let device = deviceOfSockets(for: getpid())
    let id = ids.first { id in
      let words = words(in: "cmdline", of: id).dropFirst()
      guard ["node", "sidecar"].contains(words.first) else { return false }
      let namesPackage = words.contains { $0.contains(LocalSidecar.settingsFolder) || $0.contains(LocalSidecar.socket) }
      guard namesPackage else { return false }
      // A container has the same paths. Only root can look into the process of another user.
      guard let own = identity(of: "/proc/\(id)/root\(LocalSidecar.folder)") else {
        return errno == EACCES && deviceOfSockets(for: id) == device
      }
      return own == folder
    }
    guard let id else { return nil }
    return Start(arguments: Array(words(in: "cmdline", of: id).dropFirst()), environment: environment(of: id))
  }

  /// Every user can read the mounts of a process.
  private static func deviceOfSockets(for id: pid_t) -> String? {
    let table = try? WholeFile.text("/proc/\(id)/mountinfo", maxBytes: maxMountTableBytes)
    return table.flatMap { MountTable($0).device(of: LocalSidecar.folder) }
  }

  private static var ids: [pid_t] {
    ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { pid_t($0) }
  }

  /// The device and the inode.
  private static func identity(of path: String) -> [UInt]? {
    var status = stat()
    return stat(path, &status) == 0 ? [UInt(status.st_dev), UInt(status.st_ino)] : nil
  }

  private static func environment(of id: pid_t) -> [String: String] {
    var environment: [String: String] = [:]
    for variable in words(in: "environ", of: id) {
      let name = variable.prefix { $0 != "=" }
      environment[String(name)] = String(variable.dropFirst(name.count + 1))
    }
    return environment
  }

  /// Empty if the process has gone, or belongs to another user.
  private static func words(in file: String, of id: pid_t) -> [String] {
    let bytes = (try? WholeFile.read("/proc/\(id)/\(file)", maxBytes: Limits.maxConfigFileBytes).get()) ?? []
    return bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
  }

  private static func link(at path: String) -> String {
    String(unsafeUninitializedCapacity: Int(PATH_MAX)) { buffer in
      buffer.withMemoryRebound(to: CChar.self) { max(0, readlink(path, $0.baseAddress!, $0.count)) }
    }
  }
}

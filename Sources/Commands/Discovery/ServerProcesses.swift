import FolderCommands
import FoundationEssentials
import Glibc
import HostSupport
import Primitives
import Settings

/// Tells a node that is starting from one that has stopped. In its first moments, a node has only its process to show.
enum ServerProcesses {
  private static let maxLockBytes = 64

  /// The real paths of the folders in which the nodes and sidecars of the working directory will have their API's socket.
  static func socketFolders() -> Set<String> {
    let here = FileManager.default.currentDirectoryPath
    // Following a link could hang at another process's file server, so only its text is compared.
    return Set(ids.filter { link(at: "/proc/\($0)/cwd") == here }.compactMap(socketFolder).map(resolvedPath))
  }

  /// Whether the process that has last opened the watch's data still runs.
  static func hasProcess(_ watch: LocalWatch) -> Bool {
    let holder = try? WholeFile.text("\(watch.dataDirectory)/member/LOCK", maxBytes: maxLockBytes)
    guard let id = holder.flatMap({ pid_t($0.trimmed) }) else { return false }
    return words(in: "cmdline", of: id).dropFirst().first == "watch"
  }

  /// Whether a node or a sidecar runs with the package's files. systemd makes the folder of the sockets before it starts one.
  static func hasService() -> Bool {
    guard let folder = identity(of: LocalSidecar.folder) else { return false }
    return ids.contains { id in
      let words = words(in: "cmdline", of: id).dropFirst()
      guard ["node", "sidecar"].contains(words.first) else { return false }
      let namesPackage = words.contains { $0.contains("/etc/leasehold/") || $0.contains(LocalSidecar.socket) }
      guard namesPackage else { return false }
      // A container has the same paths. Only root can look into the process of another user.
      guard let own = identity(of: "/proc/\(id)/root\(LocalSidecar.folder)") else { return errno == EACCES }
      return own == folder
    }
  }

  private static var ids: [pid_t] {
    ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { pid_t($0) }
  }

  /// The device and the inode.
  private static func identity(of path: String) -> [UInt]? {
    var status = stat()
    return stat(path, &status) == 0 ? [UInt(status.st_dev), UInt(status.st_ino)] : nil
  }

  private static func socketFolder(of id: pid_t) -> String? {
    let words = words(in: "cmdline", of: id)
    guard words.count > 1, words[0].contains("leasehold") else { return nil }
    let arguments = Array(words.dropFirst(2))
    return switch words[1] {
    case "node": socketFolder(NodeSettings.self, arguments, of: id)
    case "sidecar": socketFolder(SidecarSettings.self, arguments, of: id)
    default: nil
    }
  }

  /// Nil for wrong settings, with which the process is about to end.
  private static func socketFolder<Kind: ServiceSettings>(_ kind: Kind.Type, _ arguments: [String], of id: pid_t)
    -> String?
  {
    var environment: [String: String] = [:]
    for variable in words(in: "environ", of: id) {
      let name = variable.prefix { $0 != "=" }
      environment[String(name)] = String(variable.dropFirst(name.count + 1))
    }
    // The config file may be a pipe, so it is not read.
    let reader = SettingsReader(Kind.definitions, reads: Kind.concerns)
    guard let raw = try? reader.inspect(arguments: arguments, environment: environment, readFile: { _ in "" }) else {
      return nil
    }
    if let file = raw.places.file { return folder(of: file, called: ClusterFolder.memberFile) }
    guard case .unix(let path)? = try? Kind(raw).hosted?.api else { return nil }
    return folder(of: path, called: "api.sock")
  }

  private static func folder(of path: String, called name: String) -> String? {
    path.hasSuffix("/\(name)") ? String(path.dropLast(name.count + 1)) : nil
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

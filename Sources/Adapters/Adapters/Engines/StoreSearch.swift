import AdapterCore
import EngineAPI
import Glibc
import HostSupport
import TextFormats

/// Checks that an engine's images lie on the disk of the data folder that it names. The same path may be another folder here,
/// if the engine runs in a container or a virtual machine, and containerd may keep the images anywhere.
struct StoreSearch {
  /// The folders of a store.
  private struct Layout {
    let root: String
    let layers: String
    /// Followed by its ID, this is a path that each image has.
    let imagePrefix: String
  }

  /// A user may remove an image between the list and the look.
  private static let imagesLookedFor = 3
  private static let maxFileBytes = 64 << 20
  private static let addressOfDockersOwnContainerd = "/docker/containerd/containerd.sock"

  private let client: EngineClient
  private let store: EngineClient.Store

  init(_ client: EngineClient, _ store: EngineClient.Store) {
    self.client = client
    self.store = store
  }

  /// The data folder. Nil in doubt, because removals for the wrong disk would never end.
  func folder(having images: [EngineImage]) -> String? {
    guard let folder = store.folder, let layout = layout(in: folder), let mounts = Self.mounts(of: "self") else {
      return nil
    }
    let devices = [folder, layout.root, layout.layers].map { mounts.device(of: resolvedPath($0)) }
    guard Set(devices).count == 1, !isOfOtherEngine(folder) else { return nil }
    let newest = images.filter { !$0.isReadOnly }.sorted { $0.createdSeconds > $1.createdSeconds }
    let looks = newest.prefix(Self.imagesLookedFor).map { Self.error(ofLookAt: layout.imagePrefix + $0.id) }
    if looks.contains(nil) { return folder }
    // The store is empty, or only root may look into it.
    let errors = looks + [Self.error(ofLookAt: layout.root)]
    guard errors.allSatisfy({ $0 == nil || $0 == EACCES }) else { return nil }
    return seesSameDisk(at: folder, as: mounts) ? folder : nil
  }

  private func layout(in folder: String) -> Layout? {
    guard store.isContainerd else {
      let images = client.isPodman ? "\(store.driver)-images/" : "image/\(store.driver)/imagedb/content/sha256/"
      return Layout(root: folder, layers: "\(folder)/\(store.driver)", imagePrefix: "\(folder)/\(images)")
    }
    guard let settings = containerdSettings(dataFolder: folder) else { return nil }
    return Layout(
      root: settings.root, layers: settings.layerFolder(snapshotter: store.driver),
      imagePrefix: "\(settings.root)/io.containerd.content.v1.content/blobs/sha256/")
  }

  /// Two engines may have the same images.
  private func isOfOtherEngine(_ folder: String) -> Bool {
    guard !client.isPodman, let stored = Self.text(of: folder + "/engine-id") else { return false }
    return String(stored.filter { !$0.isWhitespace }) != store.id
  }

  /// Whether the engine runs on this machine, and has the same disk at this path. The mounts of its process may be hidden.
  private func seesSameDisk(at folder: String, as mounts: MountTable) -> Bool {
    guard store.machine == machineName() else { return false }
    guard let process = client.serverProcess, let theirs = Self.mounts(of: String(process)) else { return true }
    let path = resolvedPath(folder)
    return theirs.device(of: path) == mounts.device(of: path)
  }

  // MARK: containerd

  private func containerdSettings(dataFolder: String) -> ContainerdSettings? {
    // An older Docker does not name the address. It starts a containerd of its own unless the machine has one.
    let usual = realPath(ContainerdSettings.usualAddress)
    guard let address = store.containerdAddress ?? usual, !address.hasSuffix(Self.addressOfDockersOwnContainerd) else {
      return ContainerdSettings(startedByDockerIn: dataFolder)
    }
    let socket = resolvedPath(address)
    let running = Self.containerds(forSocket: socket).compactMap(Self.arguments(of:))
    // The processes of other users may be hidden.
    let candidates = (running.isEmpty ? [[]] : running).compactMap(Self.settings(arguments:))
    return candidates.first { resolvedPath($0.address) == socket }
  }

  /// The containerd of a container seems to have the usual address too, but has another disk at that path. It comes last.
  private static func containerds(forSocket socket: String) -> [String] {
    let device = mounts(of: "self")?.device(of: socket)
    let all = processes(named: "containerd")
    let apart = all.filter { process in mounts(of: process).map { $0.device(of: socket) != device } ?? false }
    return all.filter { !apart.contains($0) } + apart
  }

  /// Nil if the file of settings exists, and cannot be read.
  private static func settings(arguments: [String]) -> ContainerdSettings? {
    let path = ContainerdSettings.path(arguments: arguments)
    let file = error(ofLookAt: path) == ENOENT ? "" : text(of: path)
    return file.map { ContainerdSettings(arguments: arguments, file: $0) }
  }

  /// Their IDs.
  private static func processes(named name: String) -> [String] {
    var found = glob_t()
    defer { globfree(&found) }
    guard glob("/proc/[0-9]*", 0, nil, &found) == 0 else { return [] }
    let folders = (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].map { String(cString: $0) } }
    return folders.filter { text(of: $0 + "/comm") == name + "\n" }.map { String($0.trimmingPrefix("/proc/")) }
  }

  private static func arguments(of process: String) -> [String]? {
    text(of: "/proc/\(process)/cmdline")?.split(separator: "\0").map(String.init)
  }

  // MARK: Files

  private static func mounts(of process: String) -> MountTable? {
    text(of: "/proc/\(process)/mountinfo").map(MountTable.init)
  }

  /// Nil if the file is missing or forbidden.
  private static func text(of path: String) -> String? {
    guard case .success(let bytes) = WholeFile.read(path, maxBytes: maxFileBytes) else { return nil }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Nil if the path exists.
  private static func error(ofLookAt path: String) -> Int32? {
    var status = stat()
    return stat(path, &status) == 0 ? nil : errno
  }
}

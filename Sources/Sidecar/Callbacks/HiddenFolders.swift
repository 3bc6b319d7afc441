import HostSupport
import Primitives

/// The folders that the service's unit hides from this process now.
struct HiddenFolders {
  private struct Mount {
    /// The folder that is mounted, as a path within its own file system.
    let source: String
    let point: String

    /// systemd has mounted it for `PrivateTmp=`. It lies on the disk of the folder that it hides.
    var isPrivate: Bool { source.contains("/systemd-private-") }
    /// systemd has mounted it for `ProtectHome=` or `InaccessiblePaths=`. It is empty, and lies on a RAM disk.
    var isInaccessible: Bool { source.contains("/inaccessible/") }

    func isAbove(_ path: String) -> Bool { path.hasPrefix(point + "/") }
  }

  private static let maxMountTableBytes = 16 << 20

  private var mounts: [Mount] = []

  init() {
    guard case .success(let table) = WholeFile.read("/proc/self/mountinfo", maxBytes: Self.maxMountTableBytes) else {
      return
    }
    for line in table.split(separator: UInt8(ascii: "\n")) {
      // The fourth word is the folder that is mounted, and the fifth is its mount point.
      let words = line.split(separator: UInt8(ascii: " ")).dropFirst(3).prefix(2).map {
        String(decoding: $0, as: UTF8.self)
      }
      if words.count == 2 { mounts.append(Mount(source: words[0], point: words[1])) }
    }
  }

  /// The hidden folder on this path, if there is one. It explains why the path cannot be reached.
  func folder(above path: String) -> String? {
    mounts.first { $0.isAbove(path) && ($0.isPrivate || $0.isInaccessible) }?.point
  }

  /// The hidden folder in whose place this path leads to another disk, if there is one. The path has no links.
  func emptiedFolder(holding path: String) -> String? {
    // A mount covers the earlier ones at its point.
    let innermost = mounts.reversed().filter { $0.isAbove(path + "/") }.max { $0.point.count < $1.point.count }
    return innermost?.isInaccessible == true ? innermost?.point : nil
  }
}

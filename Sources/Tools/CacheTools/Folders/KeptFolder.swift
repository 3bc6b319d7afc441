import CFolders
import CacheToolsCore
import Glibc
import HostSupport
import SidecarCore

/// One opened folder with all that looks at it. It is made anew when another directory takes the root's path.
final class KeptFolder {
  /// File systems on which the kernel hears only this machine, by their magic numbers.
  private static let shared: [UInt32: String] = [
    0x6969: "NFS", 0x6573_5546: "FUSE", 0xff53_4d42: "SMB", 0xfe53_4d42: "SMB", 0x00c3_6400: "Ceph",
    0x0102_1997: "9p", 0x0bd0_0bd0: "Lustre", 0x4750_4653: "GPFS", 0x0116_1970: "GFS2", 0x7461_636f: "OCFS2",
  ]

  let settings: FolderSettings
  let rules: FolderRules
  /// For reading only.
  let directory: CacheDirectory
  let lastLook: LastLook
  /// Whether comparisons change entries.
  let adopts: Bool
  /// The folder is the cache's, even if it has no file of any entry.
  let isCertain: Bool
  private(set) var watch: FolderWatch?
  private var watchFailure: Int32?

  init(_ options: FolderKeeper.Options, lastLook: LastLook) throws(JanitorError) {
    (settings, adopts, self.lastLook) = (options.settings, options.adopts, lastLook)
    rules = try FolderRules(settings)
    isCertain = options.isEmptied || settings.kernel != .off
    directory = try CacheDirectory(path: settings.root, isReadOnly: true)
  }

  /// Does nothing if the kernel reports already, or is not to.
  func beginWatch(quietMilliseconds: Int64) {
    guard watch == nil, settings.kernel != .off else { return }
    do {
      watch = try FolderWatch(
        directory, rules, ignoresSweeps: settings.ignoresSweeps, quietMilliseconds: quietMilliseconds)
      watchFailure = nil
      lastLook.watch = watch
    } catch {
      watchFailure = error.code
    }
  }

  /// Whether another walk may mend the fault.
  var lacksWatches: Bool { watchFailure != nil || watch?.unwatchedCount ?? 0 > 0 }

  /// Why uses may go unreported; nil if the kernel reports all, or none.
  var fault: HearingFault? {
    if let watchFailure {
      return .folder(
        reason: "inotify cannot be used: \(describe(watchFailure))",
        remedy: "raise fs.inotify.max_user_instances with sysctl, or set kernel=off and report uses in another way")
    }
    if settings.kernel == .auto, let name = Self.shared[leasehold_file_system(directory.root)] {
      return .folder(
        reason: "it is on \(name), where the kernel does not hear other machines",
        remedy:
          "run Leasehold on the file server, or set kernel=on if only this machine uses the folder, or kernel=off "
          + "and report uses by a log or over HTTP")
    }
    guard let watch, watch.unwatchedCount > 0 else { return nil }
    let wanted = max(1 << 20, 2 * (watch.folderCount + watch.unwatchedCount))
    return .folder(
      reason: "it has more folders than this user has inotify watches",
      remedy: "run `sysctl fs.inotify.max_user_watches=\(wanted)`, and put the setting into /etc/sysctl.d")
  }
}

import CFolders
import FolderCore
import Glibc
import SystemCalls

/// What the kernel says about the file system of a folder.
package struct Mount: Sendable {
  private static let btrfs: UInt32 = 0x9123_683e
  /// The magic numbers of file systems that only this machine can use: ext2 to ext4, XFS, tmpfs, ramfs, overlay, ZFS, F2FS,
  /// bcachefs, FAT, exFAT, NTFS (two), JFS, ReiserFS, NILFS, eCryptfs, UBIFS and HFS+.
  private static let local: Set<UInt32> = [
    btrfs, 0xef53, 0x5846_5342, 0x0102_1994, 0x8584_58f6, 0x794c_7630, 0x2fc1_2fc1, 0xf2f5_2010, 0xca45_1a4e, 0x4d44,
    0x2011_bab0, 0x5346_544e, 0x7366_746e, 0x3153_464a, 0x5265_4973, 0x3434, 0xf15f, 0x2405_1905, 0x482b,
  ]
  /// Btrfs, XFS, ZFS and bcachefs.
  private static let cloning: Set<UInt32> = [btrfs, 0x5846_5342, 0x2fc1_2fc1, 0xca45_1a4e]
  /// ext2 to ext4, tmpfs and ramfs show the blocks of a deleted file as free at once.
  private static let prompt: Set<UInt32> = [0xef53, 0x0102_1994, 0x8584_58f6]
  private static let zfs: UInt32 = 0x2fc1_2fc1
  private static let releaseAfterSyncMilliseconds: Int64 = 250
  /// Two of the transaction groups of ZFS, which may also be behind a file server.
  private static let lateReleaseMilliseconds: Int64 = 10_000
  private static let overlayMagic: UInt32 = 0x794c_7630
  /// Linux's ST_NOATIME and ST_RELATIME, which the C library defines for GNU sources only.
  private static let (withoutAccessTimes, relative): (UInt, UInt) = (1_024, 4_096)
  static let maxTableBytes = 64 << 20

  package let type: String
  /// Where it is mounted; nil without /proc.
  private let point: String?
  package let recording: FileTimes.Recording
  /// The same for all folders that share their free space. Subvolumes do, and projects with quotas do not.
  package let pool: String
  /// Stays the same after a reboot, unless the file system is in memory.
  package let identity: String
  /// The device in the tables of /proc. `stat` shows others on btrfs and on overlays.
  let device: UInt64
  /// Nil on any other file system.
  let overlay: Overlay?
  package let isLocal: Bool
  private let magic: UInt32

  init(of folder: Int32, at path: String, device shown: UInt64) {
    // `36 35 98:0 /a /b rw,noatime shared:1 - ext4 /dev/sda1 rw`
    let id = Self.id(of: folder)
    let words = Self.table("/proc/self/mountinfo")?.first { $0.count > 2 && $0[0] == id } ?? []
    let numbers = words.isEmpty ? [] : words[2].split(separator: ":").compactMap { UInt32($0) }
    device = numbers.count == 2 ? leasehold_device(numbers[0], numbers[1]) : shown
    type = words.drop { $0 != "-" }.dropFirst().first?.uppercased() ?? "an unknown file system"
    point = words.count > 4 ? words[4].replacing("\\040", with: " ") : nil
    magic = leasehold_file_system(folder)
    isLocal = Self.local.contains(magic)
    overlay = magic == Self.overlayMagic ? Overlay(mountInfo: words, root: resolvedPath(path)) : nil
    let project = leasehold_project(folder)
    pool = String(device, radix: 16) + (project == 0 ? "" : "-\(project)")
    var space = statvfs()
    let flags = fstatvfs(folder, &space) == 0 ? UInt(space.f_flag) : 0
    recording = flags & Self.withoutAccessTimes != 0 ? .never : flags & Self.relative != 0 ? .daily : .always
    let source = words.drop { $0 != "-" }.dropFirst(2).first ?? ""
    identity = "\(type) " + Self.name(of: folder, magic: magic, source: source, totalBytes: space.totalBytes)
  }

  private static func name(of folder: Int32, magic: UInt32, source: String, totalBytes: Int64) -> String {
    // Each start of a container has another overlay.
    if magic == overlayMagic { return "of a container" }
    guard local.contains(magic) else { return source }
    let id = leasehold_file_system_id(folder)
    return id == 0 ? "of \(totalBytes) bytes" : String(id, radix: 16)
  }

  /// Names something on this disk for a reader on another machine.
  package func place(of thing: String) -> String {
    "\(thing) on \(machineName())" + (point.map { " (the disk at \($0))" } ?? "")
  }

  /// How long the blocks of a deleted file may take to show as free.
  package var releaseMilliseconds: Int64 {
    if Self.prompt.contains(magic) { return 0 }
    return isLocal && magic != Self.zfs ? Self.releaseAfterSyncMilliseconds : Self.lateReleaseMilliseconds
  }
  /// Whether `cp` and others copy a file by sharing its blocks, which changes none of its times.
  package var mayClone: Bool { Self.cloning.contains(magic) }
  /// Each subvolume numbers its own inodes.
  var repeatsInodes: Bool { magic == Self.btrfs }

  /// Tells mounts apart, also two of one disk. Nil without /proc.
  static func id(of descriptor: Int32) -> String? {
    table("/proc/thread-self/fdinfo/\(descriptor)")?.first { $0.first == "mnt_id:" }?.last
  }

  /// The words of each line; nil if the file cannot be read.
  static func table(_ path: String) -> [[String]]? {
    try? WholeFile.read(path, maxBytes: maxTableBytes).get().split(separator: UInt8(ascii: "\n")).map { line in
      line.split { $0 <= UInt8(ascii: " ") }.map { String(decoding: $0, as: UTF8.self) }
    }
  }
}

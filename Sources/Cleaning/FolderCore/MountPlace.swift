import Primitives

/// Where a folder lies among the mounts. It tells a bare mount point from an emptied cache: a new disk or a tmpfs takes the
/// place of the former disk, while a missing disk leaves the folder on a mount further up.
package struct MountPlace: Equatable, Sendable {
  /// A line of /proc/self/mountinfo.
  package struct Line: Sendable {
    let id: String
    let parentID: String
    let device: String
    /// The folder of the file system that shows at `point`.
    let source: String
    let point: String
    let type: String?
    /// The btrfs subvolume that has `source`, or else the top of the file system.
    let subvolume: String

    /// `36 35 98:0 /a /b rw,noatime shared:1 - ext4 /dev/sda1 rw`
    package init?(words: [String]) {
      guard words.count > 4 else { return nil }
      id = words[0]
      parentID = words[1]
      device = words[2]
      source = MountPlace.unescaped(words[3])
      point = MountPlace.unescaped(words[4])
      type = words.drop { $0 != "-" }.dropFirst().first
      // It is the last option, and may contain commas.
      let options = words.last?.split(separator: ",subvol=", maxSplits: 1) ?? []
      subvolume = options.count == 2 ? MountPlace.unescaped(String(options[1])) : "/"
    }

    fileprivate func innerPath(of path: String) -> String? {
      path.path(below: point).map { MountPlace.joined(source, $0) }
    }
  }

  /// As in /proc and /etc/fstab. The backslash is the last.
  private static let escapes = [(" ", "\\040"), ("\t", "\\011"), ("\n", "\\012"), ("\\", "\\134")]

  private static let typesInMemory: Set<String?> = ["tmpfs", "ramfs"]

  /// The folder's path without links.
  package let path: String
  package private(set) var point: String
  /// The folder's path within its file system or its btrfs subvolume, whose name does not show at a mount point.
  private let innerPath: String
  /// The folder's inode and time of birth; empty for a folder that nobody has seen. See also `awaited(at:)`.
  private var identity: String
  /// The files end with the mount, so nobody need wait for it. Its `text` is empty.
  private var isInMemory = false

  /// Nil if the table lacks the mount, as in a chroot.
  package init?(path: String, identity: String, mountID: String, in table: [Line]) {
    guard var mount = table.first(where: { $0.id == mountID }), let inner = mount.innerPath(of: path) else {
      return nil
    }
    // systemd mounts each of a unit's ReadWritePaths onto itself, with or without its disk.
    for _ in table.indices {
      guard let parent = table.first(where: { $0.id == mount.parentID }), parent.id != mount.id else { break }
      guard parent.device == mount.device, parent.innerPath(of: path) == inner else { break }
      mount = parent
    }
    self.path = path
    self.identity = identity
    point = mount.point
    innerPath = inner.path(below: mount.subvolume).map { Self.joined("/", $0) } ?? inner
    // A folder that is bound within its own file system is still there without that mount.
    let isBoundWithin = table.contains { $0.id == mount.parentID && $0.device == mount.device }
    isInMemory = Self.typesInMemory.contains(mount.type) && !isBoundWithin
  }

  /// Whether this is what shows at the path while the disk of `home` is not mounted.
  package func isBare(insteadOf home: MountPlace) -> Bool {
    guard path == home.path, identity != home.identity, !home.isInMemory else { return false }
    guard point == home.point else { return home.point.path(below: point) != nil }
    // A bind mount, such as a container's volume, also succeeds if its source is a bare mount point.
    return innerPath != home.innerPath && (home.innerPath == "/" || innerPath.hasSuffix(home.innerPath))
  }

  /// What brings the disk of `home` back to this bare mount point. A bind mount goes on showing the folder that it was made from.
  package func remedy(toReach home: MountPlace) -> String {
    point == home.point ? "mount the disk, and then restart the container or bind the folder again" : "mount the disk"
  }

  /// This place, with the note that a scan has taken this folder for its bare mount point.
  package func awaited(at bare: MountPlace) -> MountPlace {
    var place = self
    place.identity = "not \(bare.identity)"
    return place
  }

  /// The place on any disk that is mounted below this mount, on the way to the folder; nil if there can be none.
  package var onUnknownDisk: MountPlace? {
    guard let name = path.path(below: point)?.split(separator: "/").first else { return nil }
    return onDisk(at: Self.joined(point, String(name)))
  }

  /// The place on a disk that these lines of /etc/fstab mount at each boot; nil unless such a disk is missing.
  package func onMissingDisk(of fstab: [[String]]) -> MountPlace? {
    let lines = fstab.filter { $0.count > 3 && !$0[0].hasPrefix("#") && $0[1].hasPrefix("/") }
    let disks = lines.filter { !Self.typesInMemory.contains($0[2]) }
    let automatic = disks.filter { !$0[3].split(separator: ",").contains("noauto") }
    let places = automatic.map { onDisk(at: Self.joined(Self.unescaped($0[1]), "")) }
    return places.first { path.path(below: $0.point) != nil && isBare(insteadOf: $0) }
  }

  private func onDisk(at point: String) -> MountPlace {
    var place = self
    place.point = point
    place.identity = ""
    place.isInMemory = false
    return place
  }

  // MARK: Text

  /// Four lines.
  package var text: String {
    isInMemory ? "" : [path, point, innerPath, identity].map { Self.escaped($0) + "\n" }.joined()
  }

  /// Further lines are ignored.
  package init?(text: String) {
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map { Self.unescaped(String($0)) }
    guard lines.count > 4 else { return nil }
    path = lines[0]
    point = lines[1]
    innerPath = lines[2]
    identity = lines[3]
  }

  private static func escaped(_ text: String) -> String {
    escapes.reversed().reduce(text) { $0.replacing($1.0, with: $1.1) }
  }

  private static func unescaped(_ text: String) -> String {
    text.utf8.contains(UInt8(ascii: "\\")) ? escapes.reduce(text) { $0.replacing($1.1, with: $1.0) } : text
  }

  private static func joined(_ folder: String, _ rest: String) -> String {
    "/" + "\(folder)/\(rest)".split(separator: "/").joined(separator: "/")
  }
}

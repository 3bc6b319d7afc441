import CFolders
import Glibc
import HostSupport

/// The inodes on one disk that other processes have open, mapped or locked, or work in. Inodes, unlike paths, are the same
/// in every container. Linux shows an ordinary user all locks, but the rest only of this user's processes.
struct OpenFiles {
  private static let maxTableBytes = 64 << 20

  private(set) var inodes: Set<UInt64> = []
  private let device: UInt64

  /// Processes end while they are read, and others are closed to this user, so errors are expected here.
  init(device: dev_t) {
    self.device = UInt64(device)
    addLocks()
    guard let processes = try? FolderStream("/proc", in: AT_FDCWD) else { return }
    while let name = try? processes.next() {
      guard let number = Int32(String(cString: name)), number != getpid() else { continue }
      for link in ["cwd", "root", "exe"] { add("\(number)/\(link)", in: processes.descriptor) }
      guard let descriptors = try? FolderStream("\(number)/fd", in: processes.descriptor) else { continue }
      while let link = try? descriptors.next() { add(link, in: descriptors.descriptor) }
      addMappings(of: number)
    }
  }

  private mutating func add(_ link: UnsafePointer<CChar>, in folder: Int32) {
    var (disk, inode): (UInt64, UInt64) = (0, 0)
    if leasehold_identity(folder, link, &disk, &inode) == 0, disk == device { inodes.insert(inode) }
  }

  /// `7f00-7f01 r--p 00000000 fe:00 1234 /path`
  private mutating func addMappings(of process: Int32) {
    for words in Self.table("/proc/\(process)/maps") where words.count > 4 {
      add(numbers: words[3].split(separator: UInt8(ascii: ":")) + [words[4]])
    }
  }

  /// `1: FLOCK ADVISORY WRITE 4711 fe:00:1234 0 EOF`
  private mutating func addLocks() {
    for word in Self.table("/proc/locks").joined() { add(numbers: word.split(separator: UInt8(ascii: ":"))) }
  }

  /// The two halves of a device's number in hex, and an inode.
  private mutating func add(numbers: [ArraySlice<UInt8>]) {
    let texts = numbers.map { String(decoding: $0, as: UTF8.self) }
    guard texts.count == 3, let high = UInt32(texts[0], radix: 16), let low = UInt32(texts[1], radix: 16),
      leasehold_device(high, low) == device, let inode = UInt64(texts[2])
    else { return }
    inodes.insert(inode)
  }

  private static func table(_ path: String) -> [[ArraySlice<UInt8>]] {
    guard case .success(let bytes) = WholeFile.read(path, maxBytes: maxTableBytes) else { return [] }
    return bytes.split(separator: UInt8(ascii: "\n")).map { $0.split(separator: UInt8(ascii: " ")) }
  }
}

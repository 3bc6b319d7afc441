import CacheToolsCore
import Glibc
import HostSupport

/// Lists all regular files below a cache's directory, each once, sorted by the bytes of their names, so that an
/// interrupted walk can be continued. Every folder is opened from its parent without following a link. Other file
/// systems are not entered, because the janitor could not delete files there.
package final class CacheWalk {
  package struct File: Hashable, Sendable {
    /// The names from the cache's directory down to the file.
    package var components: [[UInt8]]
    package var sizeBytes: Int64
    package var times: FileTimes

    /// The path as messages show it.
    package var path: String {
      String(decoding: Array(components.joined(separator: [UInt8(ascii: "/")])), as: UTF8.self)
    }
  }

  package struct PassedOver: Hashable, Sendable {
    package var links = 0
    /// Sockets, devices and other file systems.
    package var others = 0
    /// Folders and files that could not be read. Those that have disappeared in the meantime do not count.
    package var unreadable = 0
  }

  /// Deeper than any cache's layout, and far below the limit of open files.
  private static let maxDepth = 64
  private static let directoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC

  private struct Level {
    var descriptor: Int32
    var names: NameList
    var next = 0
    /// Whether the file after which the walk begins is in this folder or below it.
    var isOnTheWay: Bool
  }

  package private(set) var passedOver = PassedOver()
  package let recording: FileTimes.Recording
  private let path: String
  private let after: [[UInt8]]
  private let device: dev_t
  private let report: (String) -> Void
  private var levels: [Level] = []
  private var components: [[UInt8]] = []

  /// - Parameters:
  ///   - path: the directory; it may itself be a link.
  ///   - after: the file after which to begin, empty for all files. It need not exist any more.
  ///   - report: one line for each folder and file that cannot be read.
  package init(path: String, after: [[UInt8]] = [], report: @escaping (String) -> Void) throws(JanitorError) {
    self.path = path
    self.after = after
    self.report = report
    let root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard root >= 0 else { throw .directory(path, describe(errno)) }
    var status = stat()
    guard fstat(root, &status) == 0 else {
      let reason = describe(errno)
      close(root)
      throw .directory(path, reason)
    }
    device = status.st_dev
    recording = FileTimes.Recording(ofFolder: root)
    do throws(JanitorError) { try enter(root, isOnTheWay: !after.isEmpty) } catch {
      close(root)
      throw error
    }
  }

  deinit {
    for level in levels { close(level.descriptor) }
  }

  /// Returns the next file; nil at the end.
  package func next() -> File? {
    while let level = levels.last {
      guard level.next < level.names.count else {
        close(level.descriptor)
        levels.removeLast()
        if !components.isEmpty { components.removeLast() }
        continue
      }
      levels[levels.count - 1].next += 1
      let name = level.names[level.next]
      if levels.count == 1, name == Array(CacheDirectory.trashName.utf8) { continue }
      if let file = visit(name, in: level) { return file }
    }
    return nil
  }

  /// Reads the first bytes of the file that `next` returned last. Does not change its access time, if that is
  /// permitted.
  package func head(of file: File, maxBytes: Int) -> [UInt8] {
    guard let folder = levels.last?.descriptor, let name = file.components.last else { return [] }
    return withName(name) { name in
      do throws(FolderStream.Failure) { return try Self.head(of: name, in: folder, maxBytes: maxBytes) } catch {
        complain(error.code, file.components)
        return []
      }
    }
  }

  static func head(of name: UnsafePointer<CChar>, in folder: Int32, maxBytes: Int) throws(FolderStream.Failure)
    -> [UInt8]
  {
    let flags = O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK
    var descriptor = openat(folder, name, flags | keepsAccessTime)
    if descriptor < 0, errno == EPERM { descriptor = openat(folder, name, flags) }
    guard descriptor >= 0 else { throw FolderStream.Failure(code: errno) }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: maxBytes)
    let count = read(descriptor, &bytes, maxBytes)
    return count > 0 ? Array(bytes[..<count]) : []
  }

  // MARK: One name

  private func visit(_ name: [UInt8], in level: Level) -> File? {
    var status = stat()
    guard withName(name, { fstatat(level.descriptor, $0, &status, AT_SYMLINK_NOFOLLOW) }) == 0 else {
      complain(errno, components + [name])
      return nil
    }
    let isOnTheWay = level.isOnTheWay && name == after[components.count]
    switch status.st_mode & S_IFMT {
    case S_IFREG:
      if isOnTheWay { return nil }
      return File(components: components + [name], sizeBytes: Int64(status.st_size), times: status.times)
    case S_IFDIR:
      if status.st_dev == device {
        descend(into: name, from: level.descriptor, isOnTheWay)
      } else {
        passedOver.others += 1
      }
    case S_IFLNK: passedOver.links += 1
    default: passedOver.others += 1
    }
    return nil
  }

  private func descend(into name: [UInt8], from folder: Int32, _ isOnTheWay: Bool) {
    guard levels.count < Self.maxDepth else {
      passedOver.unreadable += 1
      report("\(shown(components + [name])): more than \(Self.maxDepth) folders deep, passed over")
      return
    }
    let descriptor = withName(name) { openat(folder, $0, Self.directoryFlags) }
    guard descriptor >= 0 else { return complain(errno, components + [name]) }
    components.append(name)
    do throws(JanitorError) {
      try enter(descriptor, isOnTheWay: isOnTheWay && components.count < after.count)
    } catch {
      close(descriptor)
      components.removeLast()
      passedOver.unreadable += 1
      report("\(error)")
    }
  }

  /// Reads the folder's names. Takes ownership of the descriptor if it succeeds.
  private func enter(_ descriptor: Int32, isOnTheWay: Bool) throws(JanitorError) {
    let copy = openat(descriptor, ".", Self.directoryFlags)
    guard copy >= 0, let stream = fdopendir(copy) else {
      let reason = describe(errno)
      if copy >= 0 { close(copy) }
      throw .directory(shown(components), reason)
    }
    defer { closedir(stream) }
    var names = NameList()
    while let entry = readdir(stream) {
      withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
        let name = bytes.prefix { $0 != 0 }
        if name.elementsEqual(".".utf8) || name.elementsEqual("..".utf8) { return }
        names.append(name)
      }
    }
    names.sort()
    var level = Level(descriptor: descriptor, names: names, isOnTheWay: isOnTheWay)
    if isOnTheWay { level.next = names.firstIndex(notBefore: after[components.count]) }
    levels.append(level)
  }

  // MARK: Helpers

  private func complain(_ code: Int32, _ components: [[UInt8]]) {
    if code == ENOENT { return }
    passedOver.unreadable += 1
    report("\(shown(components)): \(describe(code))")
  }

  private func shown(_ components: [[UInt8]]) -> String {
    ([path] + components.map { String(decoding: $0, as: UTF8.self) }).joined(separator: "/")
  }

  private func withName<Result>(_ name: [UInt8], _ body: (UnsafePointer<CChar>) -> Result) -> Result {
    (name + [0]).withUnsafeBytes { body($0.baseAddress!.assumingMemoryBound(to: CChar.self)) }
  }
}

/// The names in one folder, stored compactly: a flat cache may have millions.
struct NameList {
  private var bytes: [UInt8] = []
  private var ends: [Int] = []
  private var order: [Int32] = []

  var count: Int { ends.count }

  subscript(place: Int) -> [UInt8] { Array(bytes[range(Int(order[place]))]) }

  mutating func append(_ name: some Sequence<UInt8>) {
    bytes += name
    order.append(Int32(ends.count))
    ends.append(bytes.count)
  }

  mutating func sort() {
    let list = self
    order.sort { list.precedes(list.range(Int($0)), list.range(Int($1))) }
  }

  /// Returns the first place whose name is not before this one. The list must be sorted.
  func firstIndex(notBefore name: [UInt8]) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if self[middle].lexicographicallyPrecedes(name) { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private func range(_ index: Int) -> Range<Int> { (index == 0 ? 0 : ends[index - 1])..<ends[index] }

  private func precedes(_ left: Range<Int>, _ right: Range<Int>) -> Bool {
    bytes[left].lexicographicallyPrecedes(bytes[right])
  }
}

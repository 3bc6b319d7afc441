import Glibc

/// Reads the tree of processes from /proc.
enum ProcessTree {
  /// The program's name, cut to 15 bytes; nil if the process has ended.
  static func name(of id: pid_t) -> String? {
    guard let line = status(of: id), let start = line.firstIndex(of: UInt8(ascii: "(")),
      let end = line.lastIndex(of: UInt8(ascii: ")"))
    else { return nil }
    return String(decoding: line[(start + 1)..<end], as: UTF8.self)
  }

  /// All descendants that are alive.
  static func descendants(of root: pid_t) -> [pid_t] {
    var children: [pid_t: [pid_t]] = [:]
    guard let folder = opendir("/proc") else { return [] }
    defer { closedir(folder) }
    while let entry = readdir(folder) {
      let name = withUnsafePointer(to: &entry.pointee.d_name) {
        $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
      }
      guard let id = pid_t(name), let parent = livingParent(of: id) else { continue }
      children[parent, default: []].append(id)
    }
    var found: [pid_t] = []
    var next = [root]
    while let id = next.popLast() {
      let own = children[id] ?? []
      found += own
      next += own
    }
    return found
  }

  /// The line `ID (NAME) STATE PARENT …`. The name may contain any characters.
  private static func status(of id: pid_t) -> ArraySlice<UInt8>? {
    let file = open("/proc/\(id)/stat", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    var buffer = [UInt8](repeating: 0, count: 512)
    let count = read(file, &buffer, buffer.count)
    return count > 0 ? buffer[..<count] : nil
  }

  /// Nil if the process has ended, even if its parent has not collected its status yet.
  static func livingParent(of id: pid_t) -> pid_t? {
    guard let line = status(of: id), let end = line.lastIndex(of: UInt8(ascii: ")")) else { return nil }
    let fields = line[(end + 1)...].split(separator: UInt8(ascii: " "), maxSplits: 2)
    guard fields.count >= 2, !fields[0].elementsEqual("Z".utf8), !fields[0].elementsEqual("X".utf8) else { return nil }
    return pid_t(String(decoding: fields[1], as: UTF8.self))
  }
}

import SystemCalls

/// The memory that the cgroup of this process allows.
enum MemoryLimit {
  private static let maxFileBytes = 64 << 10
  /// Version 1 writes a number near `Int64.max` for no limit.
  private static let maxRealBytes: Int64 = 1 << 60

  /// The lowest limit of its cgroup and of those above; nil if none has one. A container sees only its own, as the top.
  static var bytes: Int64? {
    let lines = (try? WholeFile.text("/proc/self/cgroup", maxBytes: maxFileBytes))?.split(separator: "\n") ?? []
    return lines.flatMap(files).compactMap(number).filter { $0 < maxRealBytes }.min()
  }

  /// A line is `0::/system.slice/a.service` in version 2, and `4:memory:/docker/1f` in version 1.
  private static func files(for line: Substring) -> [String] {
    let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
    guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { return [] }
    let top = fields[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory"
    let file = fields[1].isEmpty ? "memory.max" : "memory.limit_in_bytes"
    let names = fields[2].split(separator: "/").map(String.init)
    return (0...names.count).map { ([top] + names.prefix($0) + [file]).joined(separator: "/") }
  }

  private static func number(in path: String) -> Int64? {
    (try? WholeFile.text(path, maxBytes: maxFileBytes)).flatMap { Int64($0.prefix(while: \.isNumber)) }
  }
}

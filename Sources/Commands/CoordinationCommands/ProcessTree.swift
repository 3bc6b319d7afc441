import CoordinationCore
import FoundationEssentials
import Glibc

/// Reads the tree of processes from /proc.
enum ProcessTree {
  /// The line `ID (NAME) STATE PARENT …` of a process. The name may contain any characters.
  private struct Status {
    /// Positions after the name.
    enum Field: Int {
      case state, parent
      case threads = 17
      case startTicks = 19
    }

    private static let maxBytes = 512

    let id: pid_t
    private let line: [UInt8]
    private let nameEnd: Int

    /// Nil if the process has gone.
    init?(of id: pid_t) {
      let file = open("/proc/\(id)/stat", O_RDONLY | O_CLOEXEC)
      guard file >= 0 else { return nil }
      defer { close(file) }
      self.id = id
      line = [UInt8](unsafeUninitializedCapacity: Self.maxBytes) { buffer, count in
        count = max(0, read(file, buffer.baseAddress, Self.maxBytes))
      }
      guard let nameEnd = line.lastIndex(of: UInt8(ascii: ")")) else { return nil }
      self.nameEnd = nameEnd
    }

    var name: String { String(decoding: line[..<nameEnd].drop { $0 != UInt8(ascii: "(") }.dropFirst(), as: UTF8.self) }

    /// A process whose first thread has ended is shown as a zombie too.
    var isAlive: Bool { !["Z", "X"].contains(text(.state)) || number(.threads) > 1 }

    func text(_ field: Field) -> String {
      let fields = line[(nameEnd + 1)...].split(separator: UInt8(ascii: " "), maxSplits: field.rawValue + 1)
      return String(decoding: fields.dropFirst(field.rawValue).first ?? [], as: UTF8.self)
    }

    func number(_ field: Field) -> Int64 { Int64(text(field)) ?? 0 }
  }

  /// The living descendants of this process, each parent before its children.
  /// - Parameter known: children that have not been reaped, with their names. They count even if /proc hides them.
  static func descendants(withCommand command: pid_t?, known: [pid_t: String] = [:]) -> [Descendants.Process] {
    var children = childrenByParent()
    let listed = Set(children[getpid(), default: []].map(\.id))
    let hidden = known.filter { !listed.contains($0.key) }
    var found: [Status] = []
    var next = [getpid()] + hidden.keys
    while let id = next.popLast() {
      let own = children.removeValue(forKey: id) ?? []
      found += own
      next += own.map(\.id)
    }
    let processes = hidden.map { hiddenProcess($0.key, name: $0.value) } + found.filter(\.isAlive).map(process)
    // The command itself may have begun a session.
    let sessions = [getsid(0), command]
    return processes.map { process in
      var process = process
      process.isInGroup = getpgid(process.id) == getpgrp()
      process.isInSession = sessions.contains(getsid(process.id))
      process.isForeign = kill(process.id, 0) != 0 && errno == EPERM
      return process
    }
  }

  private static func process(_ status: Status) -> Descendants.Process {
    var process = Descendants.Process(id: status.id, parent: pid_t(status.number(.parent)), name: status.name)
    process.startedBy = BootClock.time(ofTicks: status.number(.startTicks) + 1)
    process.isSuspended = status.text(.state) == "T"
    return process
  }

  private static func hiddenProcess(_ id: pid_t, name: String) -> Descendants.Process {
    var process = Descendants.Process(id: id, parent: getpid(), name: name)
    process.isHidden = true
    return process
  }

  /// In the /proc of another process namespace, the IDs mean other processes.
  private static var isOwnNamespace: Bool {
    (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self")) == String(getpid())
  }

  private static func childrenByParent() -> [pid_t: [Status]] {
    var children: [pid_t: [Status]] = [:]
    guard isOwnNamespace, let folder = opendir("/proc") else { return [:] }
    defer { closedir(folder) }
    while let entry = readdir(folder) {
      let name = withUnsafePointer(to: &entry.pointee.d_name) {
        $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
      }
      guard let status = pid_t(name).flatMap(Status.init) else { continue }
      children[pid_t(status.number(.parent)), default: []].append(status)
    }
    return children
  }
}

import Glibc
import SystemCalls

/// A process, told apart from a later one with the same ID.
struct ProcessIdentity: Equatable {
  /// Programs that only run one step of a job. Node runs the actions of GitHub.
  private static let stepPrograms: Set<Substring> = [
    "sh", "ash", "bash", "busybox", "dash", "fish", "ksh", "pwsh", "zsh", "doas", "runuser", "su", "sudo", "time",
    "timeout",
    "xargs", "just", "make", "node", "npm",
  ]
  private static let maxFileBytes = 4 << 20
  /// In /proc/PID/stat, counted from the field after the name.
  private static let parentField = 1
  private static let startField = 19

  let id: Int32
  let startTicks: UInt64

  /// The nearest ancestor that outlasts a step: the runner of a CI system, or the terminal. Nil if /proc shows none.
  static func ofRunner() -> ProcessIdentity? {
    var id = getppid()
    while id > 1, let status = status(of: id) {
      guard stepPrograms.contains(program(of: id)) else { return status.identity }
      id = status.parent
    }
    return nil
  }

  var isRunning: Bool { Self.status(of: id)?.identity == self }

  /// Nil if the process has ended.
  private static func status(of id: Int32) -> (identity: ProcessIdentity, parent: Int32)? {
    let line = text("/proc/\(id)/stat")
    let fields = line.lastIndex(of: ")").map { line[$0...].dropFirst().split(separator: " ") } ?? []
    guard fields.count > startField, fields[0] != "Z" else { return nil }
    guard let parent = Int32(fields[parentField]), let ticks = UInt64(fields[startField]) else { return nil }
    return (ProcessIdentity(id: id, startTicks: ticks), parent)
  }

  /// For a script, this is its interpreter. A login shell has a hyphen before its name.
  private static func program(of id: Int32) -> Substring {
    let first = text("/proc/\(id)/cmdline").prefix { $0 != "\0" && $0 != " " }
    return first.split(separator: "/").last?.drop { $0 == "-" } ?? ""
  }

  private static func text(_ path: String) -> String {
    String(decoding: (try? WholeFile.read(path, maxBytes: maxFileBytes).get()) ?? [], as: UTF8.self)
  }
}

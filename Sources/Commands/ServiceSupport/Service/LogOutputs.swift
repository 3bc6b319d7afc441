import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdSettings
import LogStorage
import Logging
import Synchronization

/// Writes log lines to standard streams and files. Files are opened for appending and each line is written by a single
/// call, so that lines of other processes and truncation by logrotate (`copytruncate`) do no harm.
final class LogOutputs: Sendable {
  private static let levels = Logger.Level.allCases

  private let descriptors: [Int32]
  private let files: [(path: String, descriptor: Int32)]
  /// An index of `levels`.
  private let currentLevel = Atomic<Int>(0)
  private let hasFailed = Atomic<Bool>(false)

  /// Opens the files, which stay open while the process runs.
  init(_ outputs: [NodeSettings.Logging.Output]) throws(SettingsError) {
    var descriptors: [Int32] = []
    var files: [(path: String, descriptor: Int32)] = []
    for output in outputs {
      switch output {
      case .standardError: descriptors.append(STDERR_FILENO)
      case .standardOutput: descriptors.append(STDOUT_FILENO)
      case .file(let path):
        var descriptor = Self.open(path)
        if descriptor < 0, errno == ENOSPC || errno == EDQUOT {
          Console.complain("leasehold: the disk has no room for \(path), so the log goes here until the next reload")
          descriptor = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0)
        }
        guard descriptor >= 0 else {
          throw SettingsError("--log-outputs: cannot open \(path): \(String(cString: strerror(errno)))")
        }
        descriptors.append(descriptor)
        files.append((path, descriptor))
      }
    }
    self.descriptors = descriptors
    self.files = files
  }

  private static func open(_ path: String) -> Int32 {
    Glibc.open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o640)
  }

  /// The least severe level that is written.
  var level: Logger.Level {
    get { Self.levels[currentLevel.load(ordering: .relaxed)] }
    set { currentLevel.store(Self.levels.firstIndex(of: newValue) ?? 0, ordering: .relaxed) }
  }

  /// Opens the files again, so that a file that was renamed gets no more lines. Returns what went wrong; the old file
  /// then stays in use.
  func reopenFiles() -> [String] {
    var faults: [String] = []
    for (path, descriptor) in files {
      let new = Self.open(path)
      // Replaces the open file under its number, which other threads are using.
      if new < 0 || dup2(new, descriptor) < 0 || fcntl(descriptor, F_SETFD, FD_CLOEXEC) < 0 {
        faults.append("\(path): \(String(cString: strerror(errno)))")
      }
      if new >= 0 { close(new) }
    }
    return faults
  }

  func write(_ line: String) {
    var line = line
    line.withUTF8 { bytes in
      for descriptor in descriptors where !Self.writeAll(bytes, to: descriptor) { complain() }
    }
  }

  private static func writeAll(_ bytes: UnsafeBufferPointer<UInt8>, to descriptor: Int32) -> Bool {
    var done = 0
    while done < bytes.count {
      let count = Glibc.write(descriptor, bytes.baseAddress! + done, bytes.count - done)
      if count > 0 {
        done += count
      } else if count == 0 || errno != EINTR {
        return false
      }
    }
    return true
  }

  /// Reports the failure once and not for every lost line.
  private func complain() {
    guard !hasFailed.exchange(true, ordering: .relaxed) else { return }
    let text = Array("leasehold: log lines are being lost: \(String(cString: strerror(errno)))\n".utf8)
    _ = text.withUnsafeBytes { Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count) }
  }
}

/// One line for each message: "time level leasehold: message name=value", or JSON with the names of etcd's log.
struct NodeLogHandler: LogHandler {
  let label: String
  let outputs: LogOutputs
  let format: NodeSettings.Logging.Format
  let isForPeople: Bool
  /// One level for all loggers, so that it can change while the process runs.
  var logLevel: Logger.Level {
    get { outputs.level }
    nonmutating set { outputs.level = newValue }
  }
  var metadata = Logger.Metadata()

  init(_ label: String, _ outputs: LogOutputs, _ format: NodeSettings.Logging.Format, isForPeople: Bool) {
    self.isForPeople = isForPeople
    self.label = label
    self.outputs = outputs
    self.format = format
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    let fields = metadata.merging(event.metadata ?? [:]) { _, new in new }.sorted { $0.key < $1.key }
    let texts = fields.map { ($0.key, "\($0.value)") }
    let time = Self.time()
    switch format {
    case .console where isForPeople: outputs.write(forPeople(event, texts))
    case .console: outputs.write(console(event, time, texts))
    case .json: outputs.write(json(event, time, texts))
    }
  }

  private func console(_ event: LogEvent, _ time: String, _ fields: [(String, String)]) -> String {
    var line = "\(time) \(event.level) \(label): \(Self.oneLine("\(event.message)"))"
    for (name, value) in fields { line += " \(name)=\(Self.oneWord(value))" }
    return line + "\n"
  }

  private func forPeople(_ event: LogEvent, _ fields: [(String, String)]) -> String {
    let details = fields.map { "  \($0): \($1.printable)\n" }
    return "\(event.level.rawValue): \("\(event.message)".printable)\n" + details.joined()
  }

  /// Uses zap's levels and field names.
  private func json(_ event: LogEvent, _ time: String, _ fields: [(String, String)]) -> String {
    let level =
      switch event.level {
      case .trace, .debug: "debug"
      case .info, .notice: "info"
      case .warning: "warn"
      case .error: "error"
      case .critical: "fatal"
      }
    var members = [("level", level), ("ts", time), ("logger", label), ("msg", "\(event.message)")]
    members += fields.filter { field in !["level", "ts", "logger", "msg"].contains(field.0) }
    return "{" + members.map { "\(Self.quoted($0.0)):\(Self.quoted($0.1))" }.joined(separator: ",") + "}\n"
  }

  /// Quotes a value whose end would be unclear, so that text from others cannot look like a further field.
  private static func oneWord(_ text: String) -> String {
    let needsQuotes: Bool = text.unicodeScalars.contains {
      $0 == "\"" || $0 == "=" || $0.properties.isWhitespace || isControl($0)
    }
    return needsQuotes || text.isEmpty ? quoted(text) : text
  }

  /// Escapes control characters, so that text from others cannot look like a separate log line.
  private static func oneLine(_ text: String) -> String {
    guard text.unicodeScalars.contains(where: isControl) else { return text }
    var line = ""
    for scalar in text.unicodeScalars {
      if isControl(scalar) {
        line += "\\u{\(String(scalar.value, radix: 16))}"
      } else {
        line.unicodeScalars.append(scalar)
      }
    }
    return line
  }

  private static func quoted(_ text: String) -> String {
    var quoted = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"", "\\": quoted += "\\\(scalar)"
      case _ where isControl(scalar):
        let digits = String(scalar.value, radix: 16)
        quoted += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
      default: quoted.unicodeScalars.append(scalar)
      }
    }
    return quoted + "\""
  }

  private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
    scalar.value < 0x20 || (0x7f...0x9f).contains(scalar.value) || [0x2028, 0x2029].contains(scalar.value)
  }

  /// For example "2026-11-23T23:12:48.547Z".
  private static func time() -> String {
    var now = timespec()
    clock_gettime(CLOCK_REALTIME, &now)
    var parts = tm()
    gmtime_r(&now.tv_sec, &parts)
    func digits(_ value: some BinaryInteger, _ count: Int) -> String {
      let text = String(value)
      return String(repeating: "0", count: max(0, count - text.count)) + text
    }
    let date = "\(digits(parts.tm_year + 1_900, 4))-\(digits(parts.tm_mon + 1, 2))-\(digits(parts.tm_mday, 2))"
    let clock = "\(digits(parts.tm_hour, 2)):\(digits(parts.tm_min, 2)):\(digits(parts.tm_sec, 2))"
    return "\(date)T\(clock).\(digits(now.tv_nsec / 1_000_000, 3))Z"
  }
}

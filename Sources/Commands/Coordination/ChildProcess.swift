import CLinux
import Glibc

/// A process of another program, started with default signal handling, as a shell does.
struct ChildProcess {
  let id: pid_t

  /// - Parameters:
  ///   - path: searched in PATH if it contains no slash.
  ///   - descriptors: open files for the child in addition to standard input, output and error. The keys are the
  ///     child's descriptors, the values this process's.
  ///   - group: the process group that the child joins, 0 for a new one; nil for this process's own.
  ///   - inheritsHangUp: SIGHUP stays ignored if it is, as under `nohup`.
  /// - Throws: `CommandFailure`.
  init(
    _ path: String, _ arguments: [String], environment: [String], descriptors: [Int32: Int32] = [:],
    group: pid_t? = nil, inheritsHangUp: Bool = false
  ) throws(CommandFailure) {
    var actions = posix_spawn_file_actions_t()
    var attributes = posix_spawnattr_t()
    posix_spawn_file_actions_init(&actions)
    posix_spawnattr_init(&attributes)
    defer {
      posix_spawn_file_actions_destroy(&actions)
      posix_spawnattr_destroy(&attributes)
    }
    for (number, own) in descriptors { posix_spawn_file_actions_adddup2(&actions, own, number) }
    var all = sigset_t()
    var none = sigset_t()
    sigfillset(&all)
    if inheritsHangUp { sigdelset(&all, SIGHUP) }
    sigemptyset(&none)
    posix_spawnattr_setsigdefault(&attributes, &all)
    posix_spawnattr_setsigmask(&attributes, &none)
    var flags = POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK
    if let group {
      flags |= POSIX_SPAWN_SETPGROUP
      posix_spawnattr_setpgroup(&attributes, group)
    }
    posix_spawnattr_setflags(&attributes, Int16(flags))
    var started: pid_t = 0
    let error = Self.withCStrings(arguments) { arguments in
      Self.withCStrings(environment) { posix_spawnp(&started, path, &actions, &attributes, arguments, $0) }
    }
    guard error == 0 else { throw CommandFailure("\(arguments.first ?? path): \(String(cString: strerror(error)))") }
    id = started
  }

  /// Runs a command to its end. The output includes standard error.
  static func output(of words: [String]) throws(CommandFailure) -> (succeeded: Bool, text: String) {
    let ends = try pipe()
    defer { close(ends.read) }
    let child: ChildProcess
    do {
      defer { close(ends.write) }
      child = try ChildProcess(words[0], words, environment: environment, descriptors: [1: ends.write, 2: ends.write])
    }
    var (bytes, buffer, status) = ([UInt8](), [UInt8](repeating: 0, count: Int(PIPE_BUF)), Int32(-1))
    while case let count = read(ends.read, &buffer, buffer.count), count > 0 { bytes += buffer[..<count] }
    while waitpid(child.id, &status, 0) < 0, errno == EINTR {}
    return (status == 0, String(decoding: bytes, as: UTF8.self).split(separator: "\n").joined(separator: " "))
  }

  /// A pipe whose ends are not inherited by child processes.
  static func pipe() throws(CommandFailure) -> (read: Int32, write: Int32) {
    var ends: [Int32] = [-1, -1]
    guard Glibc.pipe(&ends) == 0 else { throw CommandFailure("no pipe: \(String(cString: strerror(errno)))") }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    return (ends[0], ends[1])
  }

  /// The environment of this process, as `NAME=value`.
  static var environment: [String] {
    var all: [String] = []
    var entry = environ
    while let text = entry.pointee {
      all.append(String(cString: text))
      entry += 1
    }
    return all
  }

  static func withCStrings<Result>(
    _ texts: [String], _ body: ([UnsafeMutablePointer<CChar>?]) throws -> Result
  ) rethrows -> Result {
    let copies: [UnsafeMutablePointer<CChar>?] = texts.map { strdup($0) }
    defer { for copy in copies { free(copy) } }
    return try body(copies + [nil])
  }

  /// Converts a wait status to a shell's exit code: the process's own, or 128 plus the signal.
  static func exitCode(ofStatus status: Int32) -> Int32 {
    let signal = status & 0x7f
    return signal == 0 ? (status >> 8) & 0xff : 128 + signal
  }
}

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

/// The clock that continues while the machine sleeps, in nanoseconds. It is the same for all processes.
enum BootClock {
  static var now: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
  }

  /// Converts an instant. The result is never later than the instant.
  static func time(of instant: ContinuousClock.Instant) -> Int64 {
    let now = now
    let (seconds, attoseconds) = (instant - ContinuousClock.now).components
    return now + seconds * 1_000_000_000 + attoseconds / 1_000_000_000
  }
}

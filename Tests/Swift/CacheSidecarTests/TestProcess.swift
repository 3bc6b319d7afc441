import Foundation
import Synchronization
import TestSupport

struct TestFailure: Error, CustomStringConvertible { var description: String }

/// Waits until the condition holds, at most for the common `patience`.
func eventually(_ what: String, _ condition: () async throws -> Bool) async throws {
  guard try await holdsInTime(condition) else { throw TestFailure(description: "never: \(what)") }
}

/// A child process whose input the test types, and whose output it reads line by line.
final class TestProcess: Sendable {
  private struct Output {
    var bytes: [UInt8] = []
    /// The number of bytes that have been taken as lines.
    var start = 0
    var isAtEnd = false

    mutating func line() -> String? {
      guard let end = bytes[start...].firstIndex(of: 10) else { return nil }
      defer {
        start = end + 1
        if start > bytes.count / 2 {
          bytes.removeFirst(start)
          start = 0
        }
      }
      return String(decoding: bytes[start..<end], as: UTF8.self)
    }
  }

  private let process = Process()
  private let input = Pipe()
  private let pipe = Pipe()
  private let output = Mutex(Output())

  private init(_ name: String, _ arguments: [String], reads: Bool) throws {
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = [name] + arguments
    for handle in [
      input.fileHandleForReading, input.fileHandleForWriting, pipe.fileHandleForReading, pipe.fileHandleForWriting,
    ] {
      _ = fcntl(handle.fileDescriptor, F_SETFD, FD_CLOEXEC)
    }
    process.standardInput = input
    process.standardOutput = pipe
    process.standardError = FileHandle.nullDevice
    try process.run()
    // Only the child may have this end of the pipe open. Otherwise the output would never end.
    try? pipe.fileHandleForWriting.close()
    if reads { startReading() }
  }

  static func start(_ name: String, _ arguments: [String], reads: Bool = true) throws -> TestProcess {
    try whileNoChildStarts { try TestProcess(name, arguments, reads: reads) }
  }

  deinit { if process.isRunning { process.terminate() } }

  func startReading() {
    let descriptor = pipe.fileHandleForReading.fileDescriptor
    let thread = Thread { [self] in
      var buffer = [UInt8](repeating: 0, count: 65_536)
      while true {
        let count = read(descriptor, &buffer, buffer.count)
        guard count > 0 else { break }
        output.withLock { $0.bytes += buffer[..<count] }
      }
      output.withLock { $0.isAtEnd = true }
    }
    thread.start()
  }

  func type(_ text: String) throws { try input.fileHandleForWriting.write(contentsOf: Data(text.utf8)) }
  func closeInput() throws { try input.fileHandleForWriting.close() }
  func terminate() { process.terminate() }

  /// Returns the next line, without its LF.
  func line() async throws -> String {
    var line: String?
    try await eventually("a line") {
      line = output.withLock { $0.line() }
      if line == nil, output.withLock({ $0.isAtEnd }) { throw TestFailure(description: "the output has ended") }
      return line != nil
    }
    return line ?? ""
  }

  func lines(_ count: Int) async throws -> [String] {
    var lines: [String] = []
    for _ in 0..<count { lines.append(try await line()) }
    return lines
  }

  /// Returns everything up to the end of the output.
  func rest() async throws -> String {
    try await eventually("the end of the output") { output.withLock { $0.isAtEnd } }
    return output.withLock { String(decoding: $0.bytes[$0.start...], as: UTF8.self) }
  }
}

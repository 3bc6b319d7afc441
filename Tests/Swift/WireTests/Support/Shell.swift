import Foundation
import NIOPosix
import TestSupport

/// The result of a command.
struct CommandOutput {
  var status: Int32
  var text: String
  var errors: String
}

/// A separate pool, because commands block for long and the servers under test need theirs.
private let shells: NIOThreadPool = {
  let pool = NIOThreadPool(numberOfThreads: 8)
  pool.start()
  return pool
}()

/// Runs a shell command on a separate thread and waits for its end.
func shell(_ command: String) async throws -> CommandOutput {
  try await shells.runIfActive {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/bin/sh")
    process.arguments = ["-c", command]
    let (output, errors) = whileNoChildStarts { (Pipe(), Pipe()) }
    process.standardOutput = output
    process.standardError = errors
    process.standardInput = FileHandle.nullDevice
    try whileNoChildStarts(process.run)
    let text = output.fileHandleForReading.readDataToEndOfFile()
    let complaints = errors.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return CommandOutput(
      status: process.terminationStatus, text: String(decoding: text, as: UTF8.self),
      errors: String(decoding: complaints, as: UTF8.self))
  }
}

/// Polls until `condition` holds; false if it does not in time. Only for effects of another process.
func eventually(_ condition: () async throws -> Bool) async rethrows -> Bool { try await holdsInTime(condition) }

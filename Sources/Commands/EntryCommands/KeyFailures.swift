import ArgumentParser
import CommandSupport
import Primitives
import SidecarCore

/// Lets a command go on after a key that it cannot handle, as `rm` does, and fail at the end.
struct KeyFailures {
  private static let shownKeyBytes = 60

  private var firstCode: CommandFailure.Code?

  /// Any failure that would meet the next key too is thrown.
  mutating func attempt(_ work: () async throws -> Void) async throws {
    do { try await work() } catch let failure as CommandFailure where [.unknown, .evicting].contains(failure.code) {
      note(failure)
    } catch let invalid as InvalidKey {
      note(CommandFailure(invalid.description))
    }
  }

  func exitIfAny() throws {
    if let firstCode { throw ExitCode(firstCode.rawValue) }
  }

  private mutating func note(_ failure: CommandFailure) {
    Console.complain("Error: \(failure)".printable)
    firstCode = firstCode ?? failure.code
  }

  struct InvalidKey: Error, CustomStringConvertible {
    let description: String
  }

  static func check(_ key: Bytes) throws(InvalidKey) {
    if key.isEmpty { throw InvalidKey(description: "the key is empty; `leasehold ls` shows the keys") }
    guard key.count > Limits.maxCacheKeyBytes else { return }
    let start = String(decoding: key.array.prefix(shownKeyBytes), as: UTF8.self)
    throw InvalidKey(description: "\(start)…: \(KeyEncoding.Problem.tooLong)")
  }
}

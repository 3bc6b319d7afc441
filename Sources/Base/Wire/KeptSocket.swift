import Glibc
import Logging
import Synchronization

/// Makes the file of a listening Unix socket again when it is gone. A server that shares the folder may clear it at its start.
package final class KeptSocket: Sendable {
  /// The pause before each attempt. It also lets `rm -r` finish, which would fail on a new file.
  private static let pause: Duration = .milliseconds(500)
  private static let failuresByPath: Mutex<[String: String]> = Mutex([:])

  private let keeping: Task<Void, Never>

  /// Why sockets of this process cannot be made again, one line for each.
  package static var failures: [String] { failuresByPath.withLock { $0.values.sorted() } }

  /// - Parameters:
  ///   - isMade: false if the first attempt has failed.
  ///   - make: listens at `path`. It must throw if another process listens there, and close the former socket only when
  ///     it has succeeded: until then, no other file can get the former one's inode.
  package init(_ path: String, isMade: Bool = true, logger: Logger, make: @escaping @Sendable () async throws -> Void) {
    let first: SocketFileIdentity? = isMade ? SocketFileIdentity(path) : nil
    keeping = Task { await Self.keep(path, first: first, logger: logger, make: make) }
  }

  /// Ends the keeping, and removes the file. Another process's socket in its place stays.
  package func remove() async {
    keeping.cancel()
    await keeping.value
  }

  private static func keep(
    _ path: String, first: SocketFileIdentity?, logger: Logger, make: @Sendable () async throws -> Void
  ) async {
    var own: SocketFileIdentity? = first
    while true {
      if let own, own.isInPlace {
        note(nil, at: path)
        await SocketFileWatch.shared.waitUntilGone(own)
      }
      do { try await Task.sleep(for: pause) } catch { break }
      if own?.isInPlace == true { continue }
      do {
        try await make()
        if own != nil { logger.warning("a socket was removed, and has been made again", metadata: ["path": "\(path)"]) }
        own = SocketFileIdentity(path)
      } catch WireError.noRoom where own == nil {
        // The caller has logged that.
        continue
      } catch {
        guard note("\(error)", at: path) else { continue }
        logger.error("a socket is missing; this process goes on trying to make it", metadata: ["reason": "\(error)"])
      }
    }
    note(nil, at: path)
    if own?.isInPlace == true { UnixSocketFile.remove(path) }
  }

  /// Returns true if that is news.
  @discardableResult
  private static func note(_ failure: String?, at path: String) -> Bool {
    failuresByPath.withLock { failures in
      defer { failures[path] = failure }
      return failures[path] != failure
    }
  }
}

/// Tells the file that a path had at one moment from a later one.
struct SocketFileIdentity: Hashable, Sendable {
  let path: String
  private let device: dev_t
  private let inode: ino_t

  /// Nil if there is no file.
  init?(_ path: String) {
    var status: stat = stat()
    guard lstat(path, &status) == 0 else { return nil }
    self.path = path
    device = status.st_dev
    inode = status.st_ino
  }

  var isInPlace: Bool { SocketFileIdentity(path) == self }
}

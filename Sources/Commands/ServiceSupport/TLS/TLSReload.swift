import HostSupport
import Logging
import NIOPosix
import PKI

/// Follows the TLS files of all ports. A change takes effect within a second.
package struct TLSReload {
  private static let pollMilliseconds: Int64 = 500
  /// More than `FollowedFiles` waits for a missing file.
  private static let quietPolls = 64

  private var followed: [FollowedFiles]
  private let logger: Logger

  package init(_ materials: [TLSMaterial], logger: Logger) {
    self.init(following: materials.flatMap(\.followed), logger: logger)
  }

  package init(following files: [FollowedFiles], logger: Logger) {
    followed = files
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  package func run(threadPool: NIOThreadPool = .singleton) async {
    var followed = followed
    guard !followed.isEmpty else { return }
    let poll = FilePoll(
      followed.flatMap(\.paths), intervalMilliseconds: Self.pollMilliseconds, quietPolls: Self.quietPolls)
    while true {
      do {
        try await poll.pause()
        followed = try await threadPool.runIfActive { [followed] in
          var followed = followed
          for index in followed.indices { report(followed[index].look(), followed[index].paths) }
          return followed
        }
      } catch {
        // Cancelled, or the pool has been shut down: the process ends.
        return
      }
    }
  }

  private func report(_ outcome: FollowedFiles.Outcome, _ paths: [String]) {
    let files = paths.joined(separator: ", ")
    switch outcome {
    case .unchanged: break
    case .used: logger.info("changed files are in use", metadata: ["files": "\(files)"])
    case .refused(let reason):
      logger.error(
        "changed files cannot be used; the TLS files that were loaded earlier remain in use",
        metadata: ["files": "\(files)", "reason": "\(reason)"])
    }
  }
}

import EtcdClient
import Logging
import ServiceLifecycle

/// Leads whenever it can. It campaigns, runs its work while leading, and campaigns again after a loss. Use it in a
/// `ServiceGroup`: a graceful shutdown cancels the work, waits for its end, and resigns.
public struct ElectedService: Service {
  private let election: Election
  private let value: String
  private let logger: Logger
  private let work: @Sendable (Tenure) async throws -> Void

  /// Time between the end of the work and the next campaign, so that other candidates come first.
  private static let pause = Duration.seconds(1)

  /// - Parameters:
  ///   - value: the leader's value, visible to observers.
  ///   - work: runs each time this candidate leads, and is cancelled when the leadership ends. If it returns earlier,
  ///     the candidate resigns.
  public init(
    _ election: Election, value: String, logger: Logger, work: @escaping @Sendable (Tenure) async throws -> Void
  ) {
    self.election = election
    self.value = value
    self.logger = logger
    self.work = work
  }

  /// - Throws: errors of `work`, and `EtcdError` if repeating the request cannot help.
  public func run() async throws {
    try await cancelWhenGracefulShutdown {
      while !Task.isCancelled {
        do {
          try await election.whileLeading(value) { tenure in
            logger.info("leads", metadata: ["election": "\(election.name)", "token": "\(tenure.fencingToken)"])
            try await work(tenure)
          }
        } catch CoordinationError.lost(let loss) {
          logger.warning("no longer leading", metadata: ["election": "\(election.name)", "reason": "\(loss)"])
        } catch is CancellationError {
          guard Task.isCancelled else { throw CancellationError() }
          return
        }
        guard (try? await Task.sleep(for: Self.pause)) != nil else { return }
      }
    }
  }
}

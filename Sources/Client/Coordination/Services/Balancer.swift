import CoordinationCore
import Primitives
import Synchronization

/// The method of choosing the next of several instances; see its cases.
public typealias BalancingStrategy = CoordinationCore.BalancingStrategy
/// When a failing instance is ejected, and for how long.
public typealias EjectionPolicy = CoordinationCore.EjectionPolicy

/// Chooses an instance for each request on the client's side, without a call to the store. Instances whose registration
/// has expired are not chosen, as long as the directory's list is not stale.
public final class Balancer: Sendable {
  private struct State {
    var core: BalancerCore
    /// Version of the list that `core` has.
    var version = -1
    var instances: [String: ServiceInstance] = [:]
    var random = SystemRandomNumberGenerator()
  }

  public let directory: ServiceDirectory
  private let state: Mutex<State>

  public init(
    _ directory: ServiceDirectory, strategy: BalancingStrategy = .powerOfTwoChoices,
    ejection: EjectionPolicy = EjectionPolicy()
  ) {
    self.directory = directory
    state = Mutex(State(core: BalancerCore(strategy, ejection: ejection)))
  }

  /// Chooses an instance and runs `request` with it. Requests in progress are counted. A request that throws counts as
  /// a failure of the instance, unless its task was cancelled. Several consecutive failures eject the instance for a
  /// while.
  ///
  /// - Parameters:
  ///   - key: with `consistentHash`, requests with the same key go to the same instance.
  ///   - isEligible: may exclude instances.
  /// - Throws: `CoordinationError.noInstances`; errors of `request`.
  public func withInstance<Result>(
    for key: String? = nil, where isEligible: (ServiceInstance) -> Bool = { _ in true },
    _ request: (ServiceInstance) async throws -> Result
  ) async throws -> Result {
    guard let instance = pick(for: key, where: isEligible) else { throw CoordinationError.noInstances }
    do {
      let result = try await request(instance)
      finish(instance, isSuccess: true)
      return result
    } catch {
      finish(instance, isSuccess: error is CancellationError || Task.isCancelled ? nil : false)
      throw error
    }
  }

  /// Chooses an instance. Its request counts as in progress until `finish`. Nil if there is none.
  public func pick(
    for key: String? = nil, where isEligible: (ServiceInstance) -> Bool = { _ in true }
  ) -> ServiceInstance? {
    let version = directory.lists.version
    return state.withLock { state in
      if state.version != version.number {
        state.version = version.number
        state.instances = Dictionary(uniqueKeysWithValues: version.value.instances.map { ($0.id, $0) })
        state.core.update(version.value.instances.map { BalancedMember(id: $0.id, weight: $0.weight) })
      }
      let instances = state.instances
      let id = state.core.pick(
        key: key.map { HashRing.hash($0) }, at: .now, using: &state.random, where: { isEligible(instances[$0]!) })
      return id.flatMap { instances[$0] }
    }
  }

  /// - Parameter isSuccess: nil if the result says nothing about the instance.
  public func finish(_ instance: ServiceInstance, isSuccess: Bool?) {
    state.withLock { $0.core.finish(instance.id, success: isSuccess, at: .now) }
  }
}

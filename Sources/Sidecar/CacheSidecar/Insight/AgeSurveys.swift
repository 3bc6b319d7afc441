import InsightCore
import SidecarCore
import Synchronization

/// The last `AgeSurvey` of each cache. A walk is made only when somebody asks, and its result is used again for long enough
/// that walks take half a percent of a processor.
package final class AgeSurveys: Sendable {
  private struct Survey {
    var walk: Task<AgeSurvey?, Never>
    var rules: CacheRules
    /// Nil while the walk goes on.
    var validUntilMilliseconds: Int64?
  }

  private static let validityShare: Int64 = 200

  private let context: SidecarContext
  private let surveys = Mutex<[String: Survey]>([:])

  init(context: SidecarContext) { self.context = context }

  /// Nil if the store has failed, which the checkup reports by itself. The walk goes on if the caller stops waiting.
  package func survey(of cache: SidecarCache) async -> AgeSurvey? {
    let (rules, now) = (cache.rules, context.clock.monotonicMilliseconds())
    let walk = surveys.withLock { surveys in
      if let known = surveys[cache.name], known.rules == rules, now < known.validUntilMilliseconds ?? .max {
        return known.walk
      }
      let walk = Task(priority: .utility) { await self.walk(cache, rules, from: now) }
      surveys[cache.name] = Survey(walk: walk, rules: rules)
      return walk
    }
    return await walk.value
  }

  func forget(_ cache: String) { surveys.withLock { $0[cache] = nil } }

  private func walk(_ cache: SidecarCache, _ rules: CacheRules, from begun: Int64) async -> AgeSurvey? {
    var survey: AgeSurvey? = AgeSurvey()
    do throws(SidecarStoreError) {
      let aging = try await context.aging(of: cache)
      try await context.walk(cache, aging) { survey?.add($0, isPinned: rules.isPinned($0.key), aging) }
    } catch {
      survey = nil
    }
    let now = context.clock.monotonicMilliseconds()
    let validity = survey == nil ? 0 : (now - begun) * Self.validityShare
    surveys.withLock { $0[cache.name]?.validUntilMilliseconds = now + validity }
    return survey
  }
}

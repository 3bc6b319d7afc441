import InsightCore
import Primitives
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

  private struct Findings {
    var survey = AgeSurvey()
    /// The hashes of the keys that look overdue in a first walk.
    var overdueKeys: Set<Int> = []
    var workMilliseconds: Int64
  }

  private static let validityShare: Int64 = 200
  /// A checkup waits two seconds for its surveys.
  private static let secondWalkDelayMilliseconds: Int64 = 500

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
      let walk = Task(priority: .utility) { await self.makeSurvey(of: cache, rules) }
      surveys[cache.name] = Survey(walk: walk, rules: rules)
      return walk
    }
    return await walk.value
  }

  func forget(_ cache: String) { surveys.withLock { $0[cache] = nil } }

  /// An entry whose hold has just ended looks overdue until the evictor has decided about it, because the hold leaves no
  /// trace. So an entry counts as overdue only if a second walk finds it overdue again.
  private func makeSurvey(of cache: SidecarCache, _ rules: CacheRules) async -> AgeSurvey? {
    var survey: AgeSurvey?
    var workMilliseconds: Int64 = 0
    do {
      var findings = try await walk(cache, rules, after: nil)
      if !findings.overdueKeys.isEmpty {
        try await context.clock.pause(Self.secondWalkDelayMilliseconds)
        findings = try await walk(cache, rules, after: findings)
      }
      survey = findings.survey
      workMilliseconds = findings.workMilliseconds
    } catch {
      survey = nil
    }
    let validUntil = context.clock.monotonicMilliseconds() + workMilliseconds * Self.validityShare
    surveys.withLock { $0[cache.name]?.validUntilMilliseconds = validUntil }
    return survey
  }

  private func walk(_ cache: SidecarCache, _ rules: CacheRules, after first: Findings?)
    async throws(SidecarStoreError) -> Findings
  {
    let begun = context.clock.monotonicMilliseconds()
    var findings = Findings(workMilliseconds: first?.workMilliseconds ?? 0)
    let aging = try await context.aging(of: cache)
    try await context.walk(cache, aging) { entry in
      guard findings.survey.add(entry, isPinned: rules.isPinned(entry.key), aging) == .overdue else { return }
      if let first {
        if first.overdueKeys.contains(entry.key.hashValue) { findings.survey.overdue.add(entry.record) }
      } else {
        findings.overdueKeys.insert(entry.key.hashValue)
      }
    }
    findings.workMilliseconds += context.clock.monotonicMilliseconds() - begun
    return findings
  }
}

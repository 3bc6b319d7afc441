import Primitives
import SidecarCore
import Synchronization

/// The tables that the sidecar shares with the janitor of a `root` or an `engine`, which runs in the same process. A plan
/// for space reads them for millions of entries. All that has an order goes through the `JanitorHost`.
package final class JanitorLink: Sendable {
  /// Asks for the janitor's decision about an entry, in sentences.
  package struct Question: Sendable {
    package let key: Bytes
    package let lastUseMilliseconds: Int64
    package let answer: AsyncStream<[String]>.Continuation
  }

  /// Wakes the janitor.
  package let wakeup = Wakeup()
  /// What the first start has deleted without a lease, as a sentence.
  package let firstPass: String?
  /// See `FillRate`.
  package let isHurried = Atomic(false)
  /// Whether the janitor keeps the limits on space, whichever other machines the cache has.
  package let keepsSpace = Atomic(false)
  /// False while the sidecar keeps only the hard mark of the size limit.
  package let trustsOrderOfUse = Atomic(true)
  package let usage: Mutex<DiskUsage>
  package let buildCache = Mutex(BuildCache.listed([]))
  /// Gives the keys that a name may stand for. Only the entries of an engine have further names.
  package let keysOfName = Mutex<@Sendable (String) -> [String]>({ _ in [] })
  package let rules: @Sendable () -> CacheRules
  private let liveBytes: @Sendable () -> Int64
  private let questions = Mutex<[Question]>([])
  private let questionsAboutDisk = Mutex<[AsyncStream<DiskAccount>.Continuation]>([])
  private static let answerTimeout = Duration.seconds(5)
  /// A page goes on asking a janitor that is stuck.
  private static let maxQuestionsAboutDisk = 16

  package init(
    lengthLimitBytes: Int64?, firstPass: String?, rules: @escaping @Sendable () -> CacheRules,
    liveBytes: @escaping @Sendable () -> Int64
  ) {
    var usage = DiskUsage()
    (usage.isMeasured, usage.lengthLimitBytes) = (false, lengthLimitBytes)
    self.usage = Mutex(usage)
    (self.rules, self.liveBytes, self.firstPass) = (rules, liveBytes, firstPass)
  }

  /// What the live entries count towards the size limit.
  package var usedBytes: Int64 {
    usage.withLock { $0.ownBytes } ?? max(0, liveBytes() &+ usage.withLock { $0.extraBytes })
  }

  /// The same with the kept files that count towards it too.
  package var countedBytes: Int64 {
    let marks = rules().policy.ownSize
    return usedBytes &+ usage.withLock { $0.keptBytes(under: marks) }
  }

  /// Asks the janitor of an engine to do it.
  package func pruneBuildCache(usedUntilMilliseconds: Int64) {
    buildCache.withLock { $0 = .due(usedUntilMilliseconds: usedUntilMilliseconds) }
    wakeup.signal()
  }

  package func explain(_ key: Bytes, lastUseMilliseconds: Int64) async -> [String] {
    let (answers, answer) = AsyncStream<[String]>.makeStream()
    questions.withLock { $0.append(Question(key: key, lastUseMilliseconds: lastUseMilliseconds, answer: answer)) }
    wakeup.signal()
    return await within(Self.answerTimeout) { await answers.first { _ in true } ?? [] }
      ?? ["The janitor has not checked the file in time; see `leasehold doctor`."]
  }

  package func takeQuestions() -> [Question] { questions.withLock { exchange(&$0, with: []) } }

  /// Nil if the janitor has not answered in time.
  package func account() async -> DiskAccount? {
    let (answers, answer) = AsyncStream<DiskAccount>.makeStream()
    questionsAboutDisk.withLock { $0 = $0.suffix(Self.maxQuestionsAboutDisk - 1) + [answer] }
    wakeup.signal()
    return await within(Self.answerTimeout) { await answers.first { _ in true } } ?? nil
  }

  /// Makes the account only if somebody waits for it.
  package func answerQuestionsAboutDisk(_ account: (JanitorLink) -> DiskAccount) {
    let waiting = questionsAboutDisk.withLock { exchange(&$0, with: []) }
    guard !waiting.isEmpty else { return }
    let answer = account(self)
    for question in waiting { question.yield(answer) }
  }
}

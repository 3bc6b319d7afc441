import Primitives
import SidecarCore
import Synchronization

/// Combines equal questions of many subscribers into one read of the store.
///
/// Subscribers wake up for the same evictions, and each must know which of them are still due. A read that is already
/// under way may be older than a new question, so it does not answer that question. The next read answers everything
/// that was asked before it began. At most two reads are therefore ahead of any caller.
package final class SharedReads: Sendable {
  package typealias Answer = Result<[Int64?], SidecarStoreError>

  package struct Question: Hashable, Sendable {
    package let evictions: [NumberedEviction]
    /// The revisions at which this process has committed them; 0 where that is not known.
    let known: [Int64]
    let areNew: Bool

    package init(evictions: [NumberedEviction], known: [Int64] = [], areNew: Bool = false) {
      self.evictions = evictions
      self.known = known
      self.areNew = areNew
    }

    /// See `JournalWriter.revisionsOfDue`. A record that has not changed since it was committed is not decoded.
    func answer(by store: any SidecarStore, _ appends: RecentAppends) async -> Answer {
      await Result(awaiting: { () async throws(SidecarStoreError) in
        if let first = known.min(), first > 0 {
          if areNew, try await appends.stand(since: first) { return known }
          if try await store.evictionsStand(evictions, at: known) { return known }
        }
        let records = try await store.get(evictions.map { store.layout.record($0.entry) })
        return records.indices.map { place in
          if records[place]?.modRevision == known[place] { return known[place] }
          let (sequence, name) = evictions[place]
          // A foreign value in place of the record must not hold up the other evictions.
          return (try? StoredEntry(name, record: records[place], marker: nil))?.evictionRevision(as: sequence)
        }
      })
    }

    /// Nearly always, a question is compared with itself.
    package static func == (left: Self, right: Self) -> Bool {
      let isSame = left.evictions.withUnsafeBufferPointer { left in
        right.evictions.withUnsafeBufferPointer { left.baseAddress == $0.baseAddress && left.count == $0.count }
      }
      return left.areNew == right.areNew && (isSame || left.evictions.elementsEqual(right.evictions) { $0 == $1 })
    }

    /// Hashes only the first and the last sequence number, which distinguish nearly all questions.
    package func hash(into hasher: inout Hasher) {
      hasher.combine(evictions.count)
      hasher.combine(evictions.first?.sequence)
      hasher.combine(evictions.last?.sequence)
    }
  }

  private let read: @Sendable (Question) async -> Answer
  /// Callers that wait for the next read, by question. A question has an entry while it is being read.
  private let waiting = Mutex<[Question: [CheckedContinuation<Answer, Never>]]>([:])

  package init(read: @escaping @Sendable (Question) async -> Answer) { self.read = read }

  package func answer(_ question: Question) async -> Answer {
    await withCheckedContinuation { asker in
      let isBeingRead = waiting.withLock { waiting in
        defer { waiting[question, default: []].append(asker) }
        return waiting[question] != nil
      }
      if !isBeingRead { Task { await answerAll(question) } }
    }
  }

  /// The number of callers that wait for the next read.
  package func waitingCount(for question: Question) -> Int { waiting.withLock { $0[question]?.count ?? 0 } }

  private func answerAll(_ question: Question) async {
    while let askers = takeAskers(question) {
      let answer = await read(question)
      for asker in askers { asker.resume(returning: answer) }
    }
  }

  /// Returns nil when no caller waits. The next question then starts a new task.
  private func takeAskers(_ question: Question) -> [CheckedContinuation<Answer, Never>]? {
    waiting.withLock { waiting in
      let askers = waiting[question] ?? []
      waiting[question] = askers.isEmpty ? nil : []
      return askers.isEmpty ? nil : askers
    }
  }
}

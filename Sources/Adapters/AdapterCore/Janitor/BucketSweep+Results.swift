import DeliveryCore
import Primitives

/// What the store has answered.
extension BucketSweep {
  /// The result of a look. Returns the deletion that follows from it, if any.
  package mutating func looked(_ id: Int, _ look: ObjectLook, at now: Int64) -> (outputs: [Output], deletion: Job?) {
    let (found, clockAhead) = (look.found, look.clockAheadMilliseconds)
    var outputs = recovered(byDeletion: false)
    var refusals: [(key: Bytes, reason: String)] = []
    var deletions: [UInt64] = []
    let looked = (running.removeValue(forKey: id) ?? []).filter { items[$0]?.phase == .looking }
    // One object that exists shows what the absent ones mean.
    for sequence in looked {
      guard let key = evicted(sequence, among: found) else { continue }
      outputs += noteFound(key, at: now)
      break
    }
    for sequence in looked {
      guard let item = items[sequence] else { continue }
      if let reason = look.refused[item.object] {
        items[sequence]?.phase = .waiting(until: now + Self.refusedMilliseconds)
        refusals.append((item.object, reason))
        continue
      }
      let object = found[item.object]
      switch item.purpose {
      case .evict where look.living.contains(item.object): settle(sequence, .keep(sequence), &outputs)
      case .evict(let event):
        guard let object else {
          noteAbsent(event, at: now, &outputs)
          continue
        }
        totals.found += 1
        if decide(event, object, clockAhead: clockAhead, &outputs) { deletions.append(sequence) }
      case .restore(let entry, _):
        if object != nil {
          settle(sequence, .acknowledge(sequence), &outputs)
        } else if evidence.fits(at: now) {
          outputs.append(.report("cancelled too late, the object is gone: \(entry.key)"))
          settle(sequence, .gone(sequence), &outputs)
        } else {
          items[sequence]?.phase = .doubted
        }
      }
    }
    let objects = deletions.compactMap { sequence -> StoredObject? in
      if case .deleting(let object) = items[sequence]?.phase { object } else { nil }
    }
    return (outputs + Self.report(refusals), objects.isEmpty ? nil : start(.delete(objects), deletions))
  }

  /// The evicted entry's key if its object was found.
  private func evicted(_ sequence: UInt64, among found: [Bytes: StoredObject]) -> Bytes? {
    guard let item = items[sequence], case .evict(let event) = item.purpose, found[item.object] != nil else {
      return nil
    }
    return event.entry.key
  }

  /// Returns whether the object is to be deleted.
  private mutating func decide(
    _ event: EvictEvent, _ object: StoredObject, clockAhead: Int64, _ outputs: inout [Output]
  ) -> Bool {
    let lastUse = max(event.registeredAtMilliseconds, event.lastUseMilliseconds)
    let isNewer = object.modifiedAtMilliseconds - clockAhead > lastUse + Self.clockToleranceMilliseconds
    if isNewer || event.isDeletedByCache {
      totals.newer += 1
      let why = isNewer ? "written since the last report" : "reported as deleted, but it exists"
      outputs.append(.report("left alone, \(why): \(event.entry.key)"))
      settle(event.sequence, .keep(event.sequence), &outputs)
      return false
    }
    guard isDryRun else {
      items[event.sequence]?.phase = .deleting(object)
      return true
    }
    noteDeleted(event, object)
    outputs.append(.detail("would delete \(event.entry.key) (\(object.sizeBytes) bytes, \(event.reason.text))"))
    items[event.sequence] = nil
    return false
  }

  private mutating func noteAbsent(_ event: EvictEvent, at now: Int64, _ outputs: inout [Output]) {
    guard isDryRun || evidence.verdict(onAbsent: event, at: now) == .deleted else {
      items[event.sequence]?.phase = .doubted
      return
    }
    totals.absent += 1
    outputs.append(.detail("absent \(event.entry.key)"))
    settle(event.sequence, .acknowledge(event.sequence), &outputs)
  }

  private mutating func noteDeleted(_ event: EvictEvent, _ object: StoredObject) {
    totals.deleted += 1
    totals.deletedBytes += object.sizeBytes
  }

  private mutating func settle(_ sequence: UInt64, _ answer: Output, _ outputs: inout [Output]) {
    items[sequence] = nil
    outputs.append(answer)
  }

  /// The result of a deletion. What the store refuses is tried again later.
  package mutating func deleted(_ id: Int, _ outcomes: [Bytes: ObjectDeletion.Outcome], at now: Int64) -> [Output] {
    var outputs = recovered(byDeletion: true)
    var refusals: [(key: Bytes, reason: String)] = []
    for sequence in running.removeValue(forKey: id) ?? [] {
      guard let item = items[sequence], case .deleting(let object) = item.phase, case .evict(let event) = item.purpose
      else { continue }
      switch outcomes[item.object] ?? .refused("the S3 server did not say whether the object was deleted") {
      case .deleted:
        noteDeleted(event, object)
        outputs.append(.detail("deleted \(event.entry.key) (\(object.sizeBytes) bytes, \(event.reason.text))"))
        settle(sequence, .acknowledge(sequence), &outputs)
      case .hidden:
        if totals.hidden == 0 { outputs.append(.report(Self.versionsAdvice)) }
        totals.hidden += 1
        outputs.append(
          .detail("deleted \(event.entry.key) (\(event.reason.text)); the bucket keeps it as an old version"))
        settle(sequence, .acknowledge(sequence), &outputs)
      case .changed: items[sequence]?.phase = .waiting(until: now)
      case .refused(let reason):
        items[sequence]?.phase = .waiting(until: now + Self.refusedMilliseconds)
        refusals.append((event.entry.key, reason))
      }
    }
    return outputs + Self.report(refusals)
  }

  private static let versionsAdvice =
    "the bucket keeps versions, so a deletion frees no space: add a lifecycle rule with NoncurrentVersionExpiration and "
    + "ExpiredObjectDeleteMarker"

  private static func report(_ refusals: [(key: Bytes, reason: String)]) -> [Output] {
    guard let first = refusals.first else { return [] }
    let others = refusals.count > 1 ? " (and \(refusals.count - 1) others)" : ""
    return [.report("not deleted, will be tried again: \(first.key)\(others): \(first.reason)")]
  }

  /// A job could not be done. Its events wait, longer each time, until the store can be used again.
  package mutating func failed(_ id: Int, _ reason: String, at now: Int64) -> [Output] {
    for sequence in running.removeValue(forKey: id) ?? [] where items[sequence] != nil {
      if case .deleting? = items[sequence]?.phase { hasDeletionFailed = true }
      items[sequence]?.phase = .waiting(until: now)
    }
    // Other jobs may have failed for the same reason at the same time.
    guard now >= pausedUntil else { return [] }
    pausedUntil = now + backoff.nextMilliseconds()
    defer { trouble = reason }
    return trouble == reason ? [] : [.report("the bucket cannot be used, evictions wait: \(reason)")]
  }

  /// A store that answers SlowDown to deletions may still answer looks, so these do not end that trouble.
  private mutating func recovered(byDeletion: Bool) -> [Output] {
    guard byDeletion || !hasDeletionFailed else { return [] }
    hasDeletionFailed = false
    backoff.reset()
    guard trouble != nil else { return [] }
    trouble = nil
    return [.report("the bucket can be used again")]
  }

  /// The result of a search for the objects of `count` live entries.
  /// - Returns: what to say and do, and whether the misplacement should be explained.
  package mutating func proved(
    _ id: Int, found: Bytes?, ofLiving count: Int, at now: Int64
  ) -> (outputs: [Output], isMisplaced: Bool) {
    var outputs = recovered(byDeletion: false)
    running[id] = nil
    guard let found else {
      return (outputs, evidence.foundNothing(ofLiving: count, evictionsWait: doubtedCount > 0))
    }
    outputs += noteFound(found, at: now)
    return (outputs, false)
  }

  /// An object of the cache exists, so absent ones are deleted. Those in doubt are looked at again.
  private mutating func noteFound(_ key: Bytes, at now: Int64) -> [Output] {
    let wasInDoubt = evidence.foundFile(at: now)
    for (sequence, item) in items where item.phase == .doubted { items[sequence]?.phase = .waiting(until: now) }
    guard wasInDoubt, !isDryRun else { return [] }
    return [.report("an object of this cache is found again (\(key)); evictions go on"), .callBack]
  }
}

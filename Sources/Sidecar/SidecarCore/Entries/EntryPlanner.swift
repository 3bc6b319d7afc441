import Keyspace
import Primitives

/// The result of a request.
package enum EntryOutcome: Int, Hashable, Sendable, CaseIterable {
  /// A hit within the window of a committed renewal.
  case coalesced
  /// The lease was renewed.
  case renewed
  /// A new entry: the key was unknown before.
  case registered
  /// A known entry was registered with other attributes.
  case updated
  /// The running eviction was cancelled; generation + 1.
  case revived
  /// The entry was to be adopted but is already live. Nothing has changed.
  case known
  /// There is no such entry, and the request does not register one.
  case unknown
  /// The eviction can no longer be stopped: a subscriber has already deleted the blob.
  case evicting
  /// The requested eviction is committed, now or earlier.
  case evictionStarted
}

/// An eviction that is due, and the conditions that guard it.
package struct EvictionCandidate: Hashable, Sendable {
  package var entry: EntryName
  package var record: EntryRecord
  package var recordRevision: Int64
  package var reason: EvictionReason
  /// The time since the last use that was written.
  package var idleMilliseconds: Int64 = 0
  /// Minimum time without any use, counting hits within the window of a renewal, too.
  package var unusedMilliseconds: Int64 = 0
  /// The lease of a marker that ends with the entry; 0 if it has ended, and must still be over at commit.
  package var lease: LeaseID
  /// The same marker as it was read.
  package var marker: EntryMarker?
  package var form: EntryForm
  /// When this lease would have ended, on the process's monotonic clock; nil if it has, or if that was not read.
  package var deadlineMilliseconds: Int64?
  /// Further conditions that must hold at commit.
  package var guards: [Comparison] = []
  /// Position in a chain of candidates, each of which is guarded by the one before it. Candidates of the same level do
  /// not see each other's changes.
  package var level = 0
  /// See `EndedEntry`.
  package var endedAtMilliseconds: Int64?
  /// Wall time, milliseconds since 1970.
  package var decidedAtMilliseconds: Int64 = 0
  package var cause: EvictionCause?

  package init(
    entry: EntryName, record: EntryRecord, recordRevision: Int64, reason: EvictionReason,
    lease: LeaseID = 0, marker: EntryMarker? = nil, form: EntryForm = .pair
  ) {
    self.entry = entry
    self.record = record
    self.recordRevision = recordRevision
    self.reason = reason
    self.lease = lease
    self.marker = marker
    self.form = form
  }

  /// Notes the time of the decision, and how long the entry has been unused by then. The record must be dated. A deletion
  /// on request covers all that was written before it.
  package mutating func decide(at wallMilliseconds: Int64) {
    decidedAtMilliseconds = wallMilliseconds
    guard let use = record.lastUse else { return }
    idleMilliseconds = max(0, wallMilliseconds - use.at.wallMilliseconds)
    if reason == .expired || reason == .size { unusedMilliseconds = max(0, idleMilliseconds - use.windowMilliseconds) }
  }

  /// The only conditions are an unchanged record and, for a pair, an absent marker.
  var isPlain: Bool { guards.isEmpty && (lease == 0 || form == .single) }

  func evicted(as sequence: UInt64) -> EntryRecord {
    var after = record
    after.state = .evicting(sequence: sequence, reason: reason)
    after.acknowledged = false
    after.evictedAtMilliseconds = decidedAtMilliseconds
    return after
  }
}

/// A running eviction to cancel: the record that replaces the old one, and the lease of the new generation.
package struct RevivalCandidate: Hashable, Sendable {
  package var entry: EntryName
  package var before: EntryRecord
  package var recordRevision: Int64
  /// The sequence number under which the eviction was delivered.
  package var evictionSequence: UInt64
  package var after: EntryRecord
  package var terms: LeaseTerms
  package var lease: LeaseID
  /// The marker and the lease of an entry that lives again without a use; nil if `terms` give them.
  package var rest: (marker: EntryMarker, lease: EntryLease)? {
    restMarker.map { ($0, EntryLease(id: lease, rest: $0.grantedMilliseconds, terms)) }
  }
  var restMarker: EntryMarker?
  package var form: EntryForm
  /// See `EntryChange.preparation`.
  package var preparation: [Operation] = []
  /// See `EntryChange.isUnread`.
  package var isUnread = false
}

/// A lease to renew, and what to remember of its entry afterwards.
package struct EntryRenewal: Hashable, Sendable {
  package var lease: LeaseID
  package var generation: UInt64
  package var markerRevision: Int64
  package var windowMilliseconds: Int64
  /// The whole time and the window that the current policy gives, in case the marker moves to another lease.
  package var terms: EntryLease
  /// The record that has to be written with the marker, and the revision that it must still have. A marker on a shared
  /// lease disappears with it, and so cannot keep the last use.
  package var record: Bytes?
  package var recordRevision: Int64 = 0

  /// Renews the lease that the key had at its last renewal by this sidecar.
  package init(_ known: RenewedLease) {
    lease = known.lease
    generation = known.generation
    markerRevision = known.markerRevision
    windowMilliseconds = known.windowMilliseconds
    terms = EntryLease(
      id: known.lease, ttlMilliseconds: known.grantedMilliseconds, windowMilliseconds: known.windowMilliseconds)
  }

  /// The window is limited by the time that was granted, because the policy may have changed since.
  init(_ stored: StoredEntry, _ record: EntryRecord, _ terms: LeaseTerms) {
    lease = stored.lease
    generation = record.generation
    markerRevision = stored.markerRevision
    let granted = stored.marker?.grantedMilliseconds ?? terms.grantedMilliseconds
    windowMilliseconds =
      stored.marker?.deadlineMilliseconds == nil
      ? max(0, min(terms.windowMilliseconds, granted - terms.ttlMilliseconds)) : terms.windowMilliseconds
    self.terms = EntryLease(id: stored.lease, terms: terms)
  }

  package func renewed(issuedAtMilliseconds: Int64) -> RenewedLease {
    RenewedLease(
      lease: lease, generation: generation, markerRevision: markerRevision,
      issuedAtMilliseconds: issuedAtMilliseconds, windowMilliseconds: windowMilliseconds,
      grantedMilliseconds: terms.ttlMilliseconds)
  }
}

/// The step that a request requires, given the stored entry.
package enum EntryPlan: Hashable, Sendable {
  case answer(EntryOutcome)
  /// Renew the lease of the marker that was read.
  case renew(EntryRenewal)
  /// Commit one guarded change, which grants `lease` under `terms`.
  case change(EntryChange, EntryOutcome, lease: LeaseID, terms: LeaseTerms)
  /// Start an eviction through the journal.
  case evict(EvictionCandidate)
  case revive(RevivalCandidate)
}

/// The step that a subscriber's veto requires.
package enum KeepPlan: Hashable, Sendable {
  case answer(KeepOutcome)
  case revive(RevivalCandidate)
}

/// The life cycle of an entry, as a function from the stored entry and a request to the next step.
package struct EntryPlanner: Sendable {
  package var layout: StoreLayout
  package var policy: CachePolicy

  /// The time of the uses that are planned.
  package var now: StoreMoment
  /// Set while adopted blobs belong to the first list after a restore.
  package var firstList: RestoreMark.Listing?

  package init(layout: StoreLayout, policy: CachePolicy, now: StoreMoment) {
    self.layout = layout
    self.policy = policy
    self.now = now
  }

  /// `newLease` is a fresh ID, used if the step grants a lease.
  /// - Parameter doubtsSize: the known size may be that of an earlier upload. See `HitCoalescer.doubtSize`.
  package func plan(
    _ request: EntryRequest, _ stored: StoredEntry, newLease: LeaseID, doubtsSize: Bool = false
  ) -> EntryPlan {
    guard let record = stored.record else { return planAbsent(request, stored, newLease: newLease) }
    switch (record.state, request) {
    case (_, .register(let registration)) where registration.lateUse != nil:
      return planLateUse(registration, stored, record, newLease: newLease)
    case (.live, .register(let registration)) where registration.idleMilliseconds != nil:
      return planListed(registration, stored, record, newLease: newLease)
    case (.evicting, .register(let registration)) where registration.idleMilliseconds != nil:
      return .answer(.evicting)
    case (.live, .register(let registration)):
      return planKnown(registration, stored, record, newLease: newLease, isWritten: true)
    case (.live, .evict):
      return .evict(deletion(of: stored, record))
    case (.evicting, .evict):
      return .answer(.evictionStarted)
    case (.evicting, .touch) where !record.canBeRevivedByReferrer,
      (.evicting, .renew) where !record.canBeRevivedByReferrer:
      return .answer(.evicting)
    case (.live, .touch) where policy.refs == .keep:
      return .answer(.known)
    case (_, .hit), (_, .touch), (_, .renew):
      return planHit(telling: EntryRegistration(), stored, record, newLease: newLease)
    case (_, .read(let size)):
      // A smaller download may have been broken off.
      let told = EntryRegistration(sizeBytes: size > record.sizeBytes || doubtsSize ? size : nil)
      return planHit(telling: told, stored, record, newLease: newLease)
    case (.evicting(let sequence, _), .register(let registration)):
      // The blob is in the cache again, whoever deleted the old one, so this is a new generation.
      return .revive(
        revival(
          of: stored, record, sequence: sequence, with: registration, lease: newLease,
          registeredAtMilliseconds: record.registeredAt(afterUploadAt: now.wallMilliseconds), isWritten: true))
    }
  }

  /// `told` holds attributes that the hit supplies and that were not known.
  private func planHit(
    telling told: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID
  ) -> EntryPlan {
    guard case .evicting(let sequence, _) = record.state else {
      return planKnown(told, stored, record, newLease: newLease, isWritten: false)
    }
    guard record.canBeRevived else { return .answer(.evicting) }
    return .revive(
      revival(
        of: stored, record, sequence: sequence, with: told, lease: newLease,
        registeredAtMilliseconds: record.registeredAtMilliseconds))
  }

  /// Handles a subscriber's veto: the entry becomes LIVE again with this TTL (nil: its own).
  ///
  /// The acknowledgement of another subscriber says nothing about this one's blob. But it may stand for the loss of something
  /// that the entry refers to, so such an entry needs `hasLivingRefs`.
  package func planKeep(
    _ stored: StoredEntry, sequence: UInt64, ttlMilliseconds: Int64?, newLease: LeaseID, hasLivingRefs: Bool = false
  ) -> KeepPlan {
    guard let record = stored.record, stored.isEvicting(as: sequence) else {
      return .answer(.stale(livingGeneration: stored.record?.state == .live ? stored.record?.generation : nil))
    }
    let isCascade = record.state == .evicting(sequence: sequence, reason: .cascade)
    let isWhole = record.refs.isEmpty || hasLivingRefs
    guard record.canBeRevived || !isCascade && isWhole else { return .answer(.tooLate) }
    let isRequested = record.state == .evicting(sequence: sequence, reason: .deleted)
    return .revive(
      revival(
        of: stored, record, sequence: sequence, with: EntryRegistration(ttlMilliseconds: ttlMilliseconds),
        lease: newLease,
        registeredAtMilliseconds: isRequested ? record.registeredAtAfterVeto : record.registeredAtMilliseconds))
  }

  private func planAbsent(_ request: EntryRequest, _ stored: StoredEntry, newLease: LeaseID) -> EntryPlan {
    let registration: EntryRegistration
    switch request {
    case .evict, .touch, .renew: return .answer(.unknown)
    case .hit where policy.registration == .explicit, .read where policy.registration == .explicit:
      return .answer(.unknown)
    case .register(let given) where given.lateUse == .read && policy.registration == .explicit: return .answer(.unknown)
    case .hit: registration = EntryRegistration()
    case .read(let size): registration = EntryRegistration(sizeBytes: size)
    case .register(let given): registration = given
    }
    let record = EntryRecord(
      sizeBytes: registration.sizeBytes ?? 0, refs: registration.refs ?? [], labels: registration.labels ?? [:],
      registeredAtMilliseconds: now.wallMilliseconds,
      ttlMilliseconds: registration.ttlMilliseconds ?? policy.ttlMilliseconds(for: stored.entry.key),
      hasOwnTTL: registration.ttlMilliseconds != nil)
    return marking(
      stored, becomes: record, lease: newLease, adopting: registration, writesRecord: true,
      isUnread: mustRead(stored.entry, record, registration, isWritten: true), outcome: .registered)
  }

  private func planKnown(
    _ registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID, isWritten: Bool
  ) -> EntryPlan {
    var after = Self.updated(record, by: registration)
    if isWritten { after.acknowledged = false }
    let outcome: EntryOutcome = isWritten && after != record ? .updated : .renewed
    // Some servers report each read as an upload, so only the first one after a cancelled eviction costs a write.
    let followsUpload =
      record.isLastUseRegistration(nowMilliseconds: now.wallMilliseconds) && stored.marker?.isPlain == true
    if isWritten, !followsUpload {
      after.registeredAtMilliseconds = record.registeredAt(afterUploadAt: now.wallMilliseconds)
    }
    let isUnread = mustRead(stored.entry, after, registration, isWritten: isWritten)
    if after == record, !isUnread { return renewal(of: stored, record, newLease: newLease) }
    return marking(
      stored, becomes: after, lease: newLease, writesRecord: after != record, isUnread: isUnread, outcome: outcome)
  }

  /// Renews a lease that is still running as the policy grants it. Otherwise a new lease replaces it, in the same
  /// generation: when there is none (the hit won the race against the eviction), when it did not begin with a use, or
  /// when it was granted under another policy.
  private func renewal(of stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID) -> EntryPlan {
    let terms = policy.terms(for: stored.entry.key, record)
    guard let marker = stored.marker, marker.isRenewed(by: terms) else {
      return marking(stored, becomes: record, lease: newLease, writesRecord: false, outcome: .renewed)
    }
    var renewal = EntryRenewal(stored, record, terms)
    if marker.deadlineMilliseconds != nil, case let after = used(record, terms), after != record {
      (renewal.record, renewal.recordRevision) = (after.encoded(), stored.recordRevision)
    }
    return .renew(renewal)
  }

  /// The record after a use under these terms. An adopted entry was used `idle` ago.
  func used(_ record: EntryRecord, _ terms: LeaseTerms, idle: Int64? = nil) -> EntryRecord {
    var after = record
    after.ttlMilliseconds = terms.ttlMilliseconds
    let at = StoreMoment(
      store: now.storeMilliseconds - terms.idleMilliseconds, wall: now.wallMilliseconds - (idle ?? 0))
    let window = terms.idleMilliseconds == 0 ? terms.windowMilliseconds : 0
    after.lastUse = LastUse(at: at, windowMilliseconds: window)
    return after
  }

  /// Grants the lease that a use gives. `writesRecord`: the attributes in `given` are new.
  func marking(
    _ stored: StoredEntry, becomes given: EntryRecord, lease: LeaseID, adopting: EntryRegistration? = nil,
    writesRecord: Bool, isUnread: Bool = false, outcome: EntryOutcome
  ) -> EntryPlan {
    var terms = policy.terms(for: stored.entry.key, given)
    terms.idleMilliseconds = adopting.map { idleMilliseconds(of: stored.entry, $0) } ?? 0
    let record = used(given, terms, idle: adopting?.rankedIdleMilliseconds(at: now.wallMilliseconds))
    let marker = EntryMarker(
      generation: record.generation, grantedMilliseconds: terms.grantedMilliseconds,
      idleMilliseconds: terms.idleMilliseconds)
    var change = EntryChange(
      entry: stored.entry, before: stored.record, after: record, comparisons: stored.isUnchanged(layout),
      grants: [EntryLease(id: lease, terms: terms)],
      operations: stored.placing(record, marker, on: lease, writesRecord: writesRecord || record != given, layout),
      revokes: stored.leftLeases)
    if writesRecord {
      change.preparation = referring(stored.entry, to: record.refs)
      change.operations += dropping(from: stored, keeping: record.refs)
    }
    if isUnread {
      change.operations.append(.put(PutRequest(layout.unreadAction(stored.entry), Bytes())))
      change.isUnread = true
    }
    return .change(change, outcome, lease: lease, terms: terms)
  }

  private func deletion(of stored: StoredEntry, _ record: EntryRecord) -> EvictionCandidate {
    EvictionCandidate(
      entry: stored.entry, record: record, recordRevision: stored.recordRevision, reason: .deleted,
      lease: stored.lease, marker: stored.marker, form: stored.form)
  }

  func revival(
    of stored: StoredEntry, _ record: EntryRecord, sequence: UInt64, with registration: EntryRegistration,
    lease: LeaseID, registeredAtMilliseconds: Int64, isWritten: Bool = false
  ) -> RevivalCandidate {
    var after = Self.updated(record, by: registration).revived
    after.registeredAtMilliseconds = registeredAtMilliseconds
    let terms = policy.terms(for: stored.entry.key, after)
    return RevivalCandidate(
      entry: stored.entry, before: record, recordRevision: stored.recordRevision, evictionSequence: sequence,
      after: used(after, terms), terms: terms, lease: lease, form: stored.form,
      preparation: referring(stored.entry, to: after.refs),
      isUnread: mustRead(stored.entry, after, registration, isWritten: isWritten))
  }

  private static func updated(_ record: EntryRecord, by registration: EntryRegistration) -> EntryRecord {
    var after = record
    if let size = registration.sizeBytes { after.sizeBytes = size }
    if let ttl = registration.ttlMilliseconds {
      after.ttlMilliseconds = ttl
      after.hasOwnTTL = true
    }
    if let refs = registration.refs { after.refs = refs }
    if let labels = registration.labels { after.labels = labels }
    return after
  }
}

extension EntryMarker {
  /// Whether renewing this lease gives what `terms` grant. Always true for shared leases, because each renewal uses the
  /// current terms.
  fileprivate func isRenewed(by terms: LeaseTerms) -> Bool {
    isPlain && (deadlineMilliseconds != nil || grantedMilliseconds == terms.grantedMilliseconds)
  }
}

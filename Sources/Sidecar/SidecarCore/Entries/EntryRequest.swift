import Primitives

/// A request that concerns one entry.
package enum EntryRequest: Hashable, Sendable {
  case hit
  /// A hit that includes the blob's size, which replaces a smaller one.
  case read(sizeBytes: Int64)
  /// A hit that does not prove that the blob exists. Never registers.
  case renew
  case register(EntryRegistration)
  /// A hit on an entry that refers to this one, or its registration. Never registers. With `refs=keep`, it only cancels
  /// an eviction.
  case touch
  /// Evict now: requested by an operator, or because the cache has deleted the blob.
  case evict

  /// Whether a client has asked for the blob itself.
  package var isRead: Bool {
    switch self {
    case .hit, .read: true
    case .register(let registration): registration.lateUse == .read
    case .renew, .touch, .evict: false
    }
  }

  /// Whether it only says that a blob exists, and tells of no use.
  package var isAdoption: Bool {
    guard case .register(let registration) = self else { return false }
    return registration.idleMilliseconds != nil && registration.lateUse == nil
  }

  /// The registration, if it tells of an upload just now.
  package var upload: EntryRegistration? {
    guard case .register(let registration) = self, registration.idleMilliseconds == nil else { return nil }
    return registration
  }

  /// The blob's size, if the request tells it.
  package var sizeBytes: Int64? {
    switch self {
    case .read(let sizeBytes): sizeBytes
    case .register(let registration): registration.sizeBytes
    case .hit, .renew, .touch, .evict: nil
    }
  }

  /// Whether it shows that reports of use arrive, and so ends a silence. Servers list their blobs and delete some also during
  /// a holiday, and also while their reports are lost.
  package var reportsUse: Bool { self != .evict && !isAdoption }

  /// What this request does to the entry under the key's `KeyEncoding.twin`, if there is one. Nil unless it is a use.
  package var forTwin: EntryRequest? {
    switch self {
    case .hit, .read: .hit
    case .touch, .renew: self
    case .register: isAdoption ? nil : .renew
    case .evict: nil
    }
  }

  /// How long ago the use was that a late report tells of; nil for any other request.
  package var latenessMilliseconds: Int64? {
    if case .register(let registration) = self, registration.lateUse != nil {
      registration.idleMilliseconds
    } else {
      nil
    }
  }
}

/// The attributes of a registration. Nil leaves an attribute unchanged, or at its default for a new entry.
package struct EntryRegistration: Hashable, Sendable {
  package enum LateUse: Hashable, Sendable { case read, write }

  package var sizeBytes: Int64?
  package var ttlMilliseconds: Int64?
  package var refs: [Bytes]?
  package var labels: [String: String]?
  /// Set when existing contents of a cache are adopted: how long the entry has been unused, 0 or more. Its first lease
  /// is shorter by this time. A known entry gets only the size, unless it has one from a later report.
  package var idleMilliseconds: Int64?
  /// When an adopted blob was uploaded, since 1970, if its uses are unknown. Limits rank a new entry by this time. It does
  /// not shorten the lease, because the blob may have been read since.
  package var writtenMilliseconds: Int64?
  /// The size of an adopted entry was measured just now, and replaces a known one.
  package var correctsSize = false
  /// The entry was used `idleMilliseconds` ago. A known entry takes this as its last use, unless it has a later one.
  package var lateUse: LateUse?

  package init(
    sizeBytes: Int64? = nil, ttlMilliseconds: Int64? = nil, refs: [Bytes]? = nil, labels: [String: String]? = nil,
    idleMilliseconds: Int64? = nil
  ) {
    self.sizeBytes = sizeBytes
    self.idleMilliseconds = idleMilliseconds
    self.ttlMilliseconds = ttlMilliseconds
    self.refs = refs
    self.labels = labels
  }

  /// An idle time above 0 marks the lease as that of an adopted entry, so that its first hit is stored.
  package mutating func set(writtenMilliseconds: Int64) {
    self.writtenMilliseconds = writtenMilliseconds
    idleMilliseconds = max(1, idleMilliseconds ?? 0)
  }

  /// One upload with the effect of this one and a later one.
  package func followed(by later: EntryRegistration) -> EntryRegistration {
    EntryRegistration(
      sizeBytes: later.sizeBytes ?? sizeBytes, ttlMilliseconds: later.ttlMilliseconds ?? ttlMilliseconds,
      refs: later.refs ?? refs, labels: later.labels ?? labels)
  }

  /// How long an adopted entry counts as unused for a limit on space, at this time since 1970. It is above 0, which tells
  /// an adoption from an upload.
  func rankedIdleMilliseconds(at now: Int64) -> Int64? {
    guard let writtenMilliseconds else { return idleMilliseconds.map { max(1, $0) } }
    return min(max(1, now - writtenMilliseconds), CachePolicy.maxTTLMilliseconds)
  }
}

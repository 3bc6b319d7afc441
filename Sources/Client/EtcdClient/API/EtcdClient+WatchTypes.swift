extension EtcdClient {
  public struct WatchOptions: Hashable, Sendable {
    /// The first revision to deliver. It may lie in the past, but not before the last compaction. Nil starts with the
    /// first change after the watch was created.
    public var startRevision: Int64?
    /// Events include the key's previous state, unless it has been compacted.
    public var returnsPrevious: Bool
    public var skipsPuts: Bool
    public var skipsDeletes: Bool
    /// Asks the server to report the watch's progress, about every ten minutes while nothing happens.
    public var notifiesProgress: Bool
    /// Bytes of events that may be buffered for the consumer.
    public var maxBufferBytes: Int

    public init(
      startRevision: Int64? = nil, returnsPrevious: Bool = false, skipsPuts: Bool = false, skipsDeletes: Bool = false,
      notifiesProgress: Bool = false, maxBufferBytes: Int = EtcdClientLimits.maxWatchBufferBytes
    ) {
      self.startRevision = startRevision
      self.returnsPrevious = returnsPrevious
      self.skipsPuts = skipsPuts
      self.skipsDeletes = skipsDeletes
      self.notifiesProgress = notifiesProgress
      self.maxBufferBytes = maxBufferBytes
    }
  }

  /// One change of one key.
  public struct WatchEvent: Hashable, Sendable {
    public enum Kind: Hashable, Sendable {
      case put
      /// Only Leasehold reports the cause.
      case delete(DeletionCause?)
    }

    public enum DeletionCause: Hashable, Sendable { case deleted, expired, revoked }

    public var kind: Kind
    /// The key's state after a put. For a deletion it holds only the key and, as `modRevision`, the deletion's
    /// revision.
    public var keyValue: KeyValue
    /// The key's previous state, if it was requested, the key existed, and that state has not been compacted.
    public var previous: KeyValue?

    public var key: [UInt8] { keyValue.key }
    public var revision: Int64 { keyValue.modRevision }
    public var isDelete: Bool { kind != .put }
  }

  /// Events of one or more whole revisions, in order.
  public struct WatchBatch: Hashable, Sendable {
    /// Empty if the watch has just been created, or if nothing has happened up to `revision`.
    public var events: [WatchEvent]
    /// Everything up to this revision has been delivered. A new watch can start at the next one.
    public var revision: Int64

    public init(events: [WatchEvent], revision: Int64) {
      self.events = events
      self.revision = revision
    }
  }
}

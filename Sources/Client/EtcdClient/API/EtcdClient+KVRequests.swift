extension EtcdClient {
  /// A read of one or more keys at one revision.
  public struct RangeRequest: Hashable, Sendable {
    public struct Sort: Hashable, Sendable {
      public enum Target: Hashable, Sendable { case key, version, createRevision, modRevision, value }

      public var target: Target
      public var isDescending: Bool

      public init(by target: Target, isDescending: Bool = false) {
        self.target = target
        self.isDescending = isDescending
      }
    }

    public var range: KeyRange
    /// The largest number of keys returned; 0 for all.
    public var limit: Int64
    /// The revision to read; 0 for the current one.
    public var revision: Int64
    /// Nil sorts by key, ascending.
    public var sort: Sort?
    /// The connected member answers from its own data, which may be out of date.
    public var isSerializable: Bool
    public var keysOnly: Bool
    public var countOnly: Bool
    /// Omits keys whose revisions are outside these bounds; 0 for no bound. `limit` and `count` are applied before this
    /// filter.
    public var minModRevision: Int64 = 0
    public var maxModRevision: Int64 = 0
    public var minCreateRevision: Int64 = 0
    public var maxCreateRevision: Int64 = 0

    public init(
      _ range: KeyRange, limit: Int64 = 0, revision: Int64 = 0, isSerializable: Bool = false, keysOnly: Bool = false,
      countOnly: Bool = false
    ) {
      self.range = range
      self.limit = limit
      self.revision = revision
      self.isSerializable = isSerializable
      self.keysOnly = keysOnly
      self.countOnly = countOnly
    }
  }

  public struct RangeResponse: Hashable, Sendable {
    public var header: ResponseHeader
    public var keyValues: [KeyValue]
    /// True if the limit has cut off further keys.
    public var hasMore: Bool
    /// The number of keys in the range, including those beyond the limit.
    public var count: Int64
  }

  public struct PutRequest: Hashable, Sendable {
    public var key: [UInt8]
    public var value: [UInt8]
    /// The lease that the key is attached to: the key is deleted when the lease ends. Nil detaches the key from its
    /// lease.
    public var lease: LeaseID?
    public var returnsPrevious: Bool
    /// Writes the key again and keeps its current value or its current lease.
    public var keepsValue = false
    public var keepsLease = false

    public init(_ key: [UInt8], _ value: [UInt8], lease: LeaseID? = nil, returnsPrevious: Bool = false) {
      self.key = key
      self.value = value
      self.lease = lease
      self.returnsPrevious = returnsPrevious
    }

    public init(_ key: String, _ value: String, lease: LeaseID? = nil, returnsPrevious: Bool = false) {
      self.init(Array(key.utf8), Array(value.utf8), lease: lease, returnsPrevious: returnsPrevious)
    }
  }

  public struct PutResponse: Hashable, Sendable {
    public var header: ResponseHeader
    /// The key's former state, if it was requested and the key existed.
    public var previous: KeyValue?
  }

  public struct DeleteRangeRequest: Hashable, Sendable {
    public var range: KeyRange
    public var returnsPrevious: Bool

    public init(_ range: KeyRange, returnsPrevious: Bool = false) {
      self.range = range
      self.returnsPrevious = returnsPrevious
    }
  }

  public struct DeleteRangeResponse: Hashable, Sendable {
    public var header: ResponseHeader
    public var deleted: Int64
    public var previous: [KeyValue]
  }
}

extension EtcdClient {
  /// One key, or a range of consecutive keys. Keys are ordered bytewise (unsigned); a prefix sorts before longer keys.
  public struct KeyRange: Hashable, Sendable {
    /// etcd's `key` and `range_end`. An empty end selects one key, a single zero byte all keys from `key` on.
    public var key: [UInt8]
    public var rangeEnd: [UInt8]

    init(key: [UInt8], rangeEnd: [UInt8]) {
      self.key = key
      self.rangeEnd = rangeEnd
    }

    public static func key(_ key: [UInt8]) -> KeyRange { KeyRange(key: key, rangeEnd: []) }
    public static func key(_ key: String) -> KeyRange { .key(Array(key.utf8)) }

    /// All keys that begin with `prefix`; an empty prefix selects all keys.
    public static func prefix(_ prefix: [UInt8]) -> KeyRange {
      guard !prefix.isEmpty else { return .all }
      return KeyRange(key: prefix, rangeEnd: Self.end(ofPrefix: prefix))
    }
    public static func prefix(_ prefix: String) -> KeyRange { .prefix(Array(prefix.utf8)) }

    /// All keys from `start` up to `end`, which is excluded.
    public static func between(_ start: [UInt8], _ end: [UInt8]) -> KeyRange { KeyRange(key: start, rangeEnd: end) }

    /// All keys from `start` on.
    public static func from(_ start: [UInt8]) -> KeyRange {
      KeyRange(key: start.isEmpty ? [0] : start, rangeEnd: [0])
    }

    public static let all = KeyRange(key: [0], rangeEnd: [0])

    /// Whether this selects a key by name. A range is not a single key, even if it contains only one.
    public var isSingleKey: Bool { rangeEnd.isEmpty }

    func contains(_ other: some Collection<UInt8>) -> Bool {
      if isSingleKey { return other.elementsEqual(key) }
      let isBeforeEnd = rangeEnd == [0] || other.lexicographicallyPrecedes(rangeEnd)
      return isBeforeEnd && !other.lexicographicallyPrecedes(key)
    }

    /// The smallest key after all that begin with `prefix`; a zero byte ("no end") if the prefix consists of 0xff
    /// bytes.
    private static func end(ofPrefix prefix: [UInt8]) -> [UInt8] {
      var end = prefix
      while let last = end.last {
        if last < 0xff {
          end[end.count - 1] = last + 1
          return end
        }
        end.removeLast()
      }
      return [0]
    }
  }

  /// The current or a former state of a key.
  public struct KeyValue: Hashable, Sendable {
    public var key: [UInt8]
    public var value: [UInt8]
    /// The revisions at which the key was created and last written.
    public var createRevision: Int64
    public var modRevision: Int64
    /// How many times the key was written since its creation; 0 for a deletion.
    public var version: Int64
    /// The lease that the key is attached to; nil without one.
    public var lease: LeaseID?

    public init(
      key: [UInt8], value: [UInt8], createRevision: Int64 = 0, modRevision: Int64 = 0, version: Int64 = 0,
      lease: LeaseID? = nil
    ) {
      self.key = key
      self.value = value
      self.createRevision = createRevision
      self.modRevision = modRevision
      self.version = version
      self.lease = lease
    }

    /// The bytes as text; invalid UTF-8 becomes U+FFFD.
    public var keyText: String { String(decoding: key, as: UTF8.self) }
    public var valueText: String { String(decoding: value, as: UTF8.self) }
  }

  /// The member that answered, and the revision at which it did.
  public struct ResponseHeader: Hashable, Sendable {
    public var clusterID: UInt64
    public var memberID: UInt64
    /// The store's revision when the request was carried out.
    public var revision: Int64
    public var raftTerm: UInt64
  }
}

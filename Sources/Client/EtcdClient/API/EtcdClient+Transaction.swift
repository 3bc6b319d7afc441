extension EtcdClient {
  /// Carries out `success` if all conditions hold, and `failure` otherwise. All operations take effect at one revision,
  /// or none does.
  ///
  /// etcd accepts at most 128 operations per branch (`--max-txn-ops`), and each key may be written only once in a
  /// branch.
  public struct Transaction: Hashable, Sendable {
    public var conditions: [Condition]
    public var success: [Operation]
    public var failure: [Operation]

    public init(if conditions: [Condition] = [], then success: [Operation] = [], else failure: [Operation] = []) {
      self.conditions = conditions
      self.success = success
      self.failure = failure
    }
  }

  /// Compares a property of one key, or of each key in a range. An absent key has version 0, revisions 0 and no lease;
  /// comparing its value fails.
  public struct Condition: Hashable, Sendable {
    public enum Property: Hashable, Sendable {
      case version(Int64)
      case createRevision(Int64)
      case modRevision(Int64)
      case value([UInt8])
      case lease(LeaseID?)
    }

    public enum Relation: Hashable, Sendable { case equal, notEqual, less, greater }

    public var range: KeyRange
    public var relation: Relation
    public var property: Property

    public init(_ range: KeyRange, _ relation: Relation, _ property: Property) {
      self.range = range
      self.relation = relation
      self.property = property
    }

    public init(_ key: [UInt8], _ relation: Relation, _ property: Property) {
      self.init(.key(key), relation, property)
    }

    public static func absent(_ key: [UInt8]) -> Condition { Condition(key, .equal, .createRevision(0)) }
    public static func present(_ key: [UInt8]) -> Condition { Condition(key, .greater, .createRevision(0)) }
    /// The key has not been changed since it was read at this `modRevision`.
    public static func unchanged(_ key: [UInt8], since modRevision: Int64) -> Condition {
      Condition(key, .equal, .modRevision(modRevision))
    }
  }

  public enum Operation: Hashable, Sendable {
    case range(RangeRequest)
    case put(PutRequest)
    case deleteRange(DeleteRangeRequest)
    indirect case transaction(Transaction)

    public static func put(_ key: [UInt8], _ value: [UInt8], lease: LeaseID? = nil) -> Operation {
      .put(PutRequest(key, value, lease: lease))
    }
    public static func get(_ key: [UInt8]) -> Operation { .range(RangeRequest(.key(key))) }
    public static func delete(_ key: [UInt8]) -> Operation { .deleteRange(DeleteRangeRequest(.key(key))) }
  }

  public struct TransactionResponse: Hashable, Sendable {
    public var header: ResponseHeader
    /// True if the conditions held. `responses` has one element for each operation of `success`, or of `failure` if
    /// they did not.
    public var succeeded: Bool
    public var responses: [OperationResponse]
  }

  public enum OperationResponse: Hashable, Sendable {
    case range(RangeResponse)
    case put(PutResponse)
    case deleteRange(DeleteRangeResponse)
    indirect case transaction(TransactionResponse)
  }
}

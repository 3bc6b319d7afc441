import Keyspace
import Primitives

// The encoding of the keyspace's requests inside a command: flags in one byte, choices as one tag byte, integers as
// signed varints, lease IDs (random 63-bit numbers) as 8 fixed bytes if present.

private struct Flags: OptionSet {
  var rawValue: UInt8

  static let wantsPrevious = Flags(rawValue: 1)
  static let ignoresValue = Flags(rawValue: 2)
  static let ignoresLease = Flags(rawValue: 4)
  static let hasLease = Flags(rawValue: 8)
  static let keysOnly = Flags(rawValue: 16)
  static let countOnly = Flags(rawValue: 32)

  static let ofPut: Flags = [.wantsPrevious, .ignoresValue, .ignoresLease, .hasLease]
  static let ofRange: Flags = [.keysOnly, .countOnly]
}

extension ByteWriter {
  package mutating func write(_ request: PutRequest) {
    var flags: Flags = []
    if request.wantsPrevious { flags.insert(.wantsPrevious) }
    if request.ignoresValue { flags.insert(.ignoresValue) }
    if request.ignoresLease { flags.insert(.ignoresLease) }
    if request.lease != 0 { flags.insert(.hasLease) }
    writeByte(flags.rawValue)
    writeBytes(request.key)
    writeBytes(request.value)
    if request.lease != 0 { writeFixed(request.lease) }
  }

  package mutating func write(_ request: DeleteRequest) {
    writeBool(request.wantsPrevious)
    write(request.range)
  }

  package mutating func write(_ request: DeleteUnchangedRequest) {
    write(request.comparisons)
    writeCount(request.items.count)
    for item in request.items {
      writeBytes(item.key)
      writeSigned(item.modRevision)
    }
  }

  package mutating func write(_ request: PutUnchangedRequest) {
    write(request.comparisons)
    writeCount(request.items.count)
    for item in request.items {
      writeBytes(item.key)
      writeSigned(item.modRevision)
      writeBytes(item.value)
      writeBytes(item.absentKey)
    }
  }

  /// The caller must have rejected nesting deeper than `Limits.maxTransactionDepth`.
  package mutating func write(_ request: TransactionRequest) { write(request, depth: 1) }

  private mutating func write(_ request: TransactionRequest, depth: Int) {
    precondition(depth <= Limits.maxTransactionDepth, "a transaction nested too deep to be read back")
    write(request.comparisons)
    write(request.success, depth: depth)
    write(request.failure, depth: depth)
  }

  private mutating func write(_ operations: [Operation], depth: Int) {
    writeCount(operations.count)
    for operation in operations { write(operation, depth: depth) }
  }

  private mutating func write(_ operation: Operation, depth: Int) {
    switch operation {
    case .range(let query):
      writeByte(1)
      write(query)
    case .put(let request):
      writeByte(2)
      write(request)
    case .delete(let request):
      writeByte(3)
      write(request)
    case .transaction(let request):
      writeByte(4)
      write(request, depth: depth + 1)
    }
  }

  private mutating func write(_ comparisons: [Comparison]) {
    writeCount(comparisons.count)
    for comparison in comparisons { write(comparison) }
  }

  private mutating func write(_ comparison: Comparison) {
    writeByte(comparison.result.tag)
    write(comparison.range)
    switch comparison.target {
    case .version(let version):
      writeByte(1)
      writeSigned(version)
    case .createRevision(let revision):
      writeByte(2)
      writeSigned(revision)
    case .modRevision(let revision):
      writeByte(3)
      writeSigned(revision)
    case .value(let value):
      writeByte(4)
      writeBytes(value)
    case .lease(let lease):
      writeByte(5)
      writeFixed(lease)
    }
  }

  private mutating func write(_ range: KeyRange) {
    switch range {
    case .single(let key):
      writeByte(1)
      writeBytes(key)
    case .halfOpen(let start, let end):
      writeByte(2)
      writeBytes(start)
      writeBytes(end)
    case .from(let start):
      writeByte(3)
      writeBytes(start)
    }
  }

  private mutating func write(_ query: RangeQuery) {
    var flags: Flags = []
    if query.keysOnly { flags.insert(.keysOnly) }
    if query.countOnly { flags.insert(.countOnly) }
    writeByte(flags.rawValue)
    writeByte(query.sortTarget.tag)
    writeByte(query.sortOrder.tag)
    write(query.range)
    writeSigned(query.revision)
    writeSigned(query.limit)
    writeSigned(query.minModRevision)
    writeSigned(query.maxModRevision)
    writeSigned(query.minCreateRevision)
    writeSigned(query.maxCreateRevision)
  }
}

extension ByteReader {
  package mutating func readPut() throws(DecodingFailure) -> PutRequest {
    let flags = try readFlags(.ofPut)
    let key = try readBytes()
    var request = PutRequest(key, try readBytes())
    if flags.contains(.hasLease) { request.lease = try readFixed() }
    request.wantsPrevious = flags.contains(.wantsPrevious)
    request.ignoresValue = flags.contains(.ignoresValue)
    request.ignoresLease = flags.contains(.ignoresLease)
    return request
  }

  package mutating func readDelete() throws(DecodingFailure) -> DeleteRequest {
    let wantsPrevious = try readBool()
    var request = DeleteRequest(try readKeyRange())
    request.wantsPrevious = wantsPrevious
    return request
  }

  package mutating func readDeleteUnchanged() throws(DecodingFailure) -> DeleteUnchangedRequest {
    var request = DeleteUnchangedRequest(items: [])
    request.comparisons = try readComparisons()
    let count = try readCount(minimumSize: 2)
    request.items.reserveCapacity(announced: count)
    for _ in 0..<count {
      let key = try readBytes()
      request.items.append(DeleteUnchangedRequest.Item(key, modRevision: try readSigned()))
    }
    return request
  }

  package mutating func readPutUnchanged() throws(DecodingFailure) -> PutUnchangedRequest {
    var request = PutUnchangedRequest(items: [])
    request.comparisons = try readComparisons()
    let count = try readCount(minimumSize: 4)
    request.items.reserveCapacity(announced: count)
    for _ in 0..<count {
      let key = try readBytes()
      let modRevision = try readSigned()
      let value = try readBytes()
      request.items.append(
        PutUnchangedRequest.Item(key, modRevision: modRevision, value: value, absentKey: try readBytes()))
    }
    return request
  }

  package mutating func readTransaction() throws(DecodingFailure) -> TransactionRequest {
    try readTransaction(depth: 1)
  }

  private mutating func readTransaction(depth: Int) throws(DecodingFailure) -> TransactionRequest {
    guard depth <= Limits.maxTransactionDepth else {
      throw .malformed(offset: offset, "a transaction nested deeper than \(Limits.maxTransactionDepth)")
    }
    var request = TransactionRequest()
    request.comparisons = try readComparisons()
    request.success = try readOperations(depth: depth)
    request.failure = try readOperations(depth: depth)
    return request
  }

  private mutating func readOperations(depth: Int) throws(DecodingFailure) -> [Operation] {
    let count = try readCount(minimumSize: 4)
    if count == 0 { return [] }
    var operations: [Operation] = []
    operations.reserveCapacity(announced: count)
    for _ in 0..<count { operations.append(try readOperation(depth: depth)) }
    return operations
  }

  private mutating func readOperation(depth: Int) throws(DecodingFailure) -> Operation {
    let start = offset
    switch try readByte() {
    case 1: return .range(try readRangeQuery())
    case 2: return .put(try readPut())
    case 3: return .delete(try readDelete())
    case 4: return .transaction(try readTransaction(depth: depth + 1))
    default: throw .malformed(offset: start, "an unknown operation")
    }
  }

  private mutating func readComparisons() throws(DecodingFailure) -> [Comparison] {
    var comparisons: [Comparison] = []
    for _ in 0..<(try readCount(minimumSize: 4)) { comparisons.append(try readComparison()) }
    return comparisons
  }

  private mutating func readComparison() throws(DecodingFailure) -> Comparison {
    let result: CompareResult = try readChoice("comparison")
    let range = try readKeyRange()
    let start = offset
    let target: CompareTarget
    switch try readByte() {
    case 1: target = .version(try readSigned())
    case 2: target = .createRevision(try readSigned())
    case 3: target = .modRevision(try readSigned())
    case 4: target = .value(try readBytes())
    case 5: target = .lease(try readFixed())
    default: throw .malformed(offset: start, "an unknown comparison target")
    }
    return Comparison(range, result, target)
  }

  private mutating func readKeyRange() throws(DecodingFailure) -> KeyRange {
    let start = offset
    switch try readByte() {
    case 1: return .single(try readBytes())
    case 2:
      let first = try readBytes()
      return .halfOpen(start: first, end: try readBytes())
    case 3: return .from(try readBytes())
    default: throw .malformed(offset: start, "an unknown kind of key range")
    }
  }

  private mutating func readRangeQuery() throws(DecodingFailure) -> RangeQuery {
    let flags = try readFlags(.ofRange)
    let sortTarget: SortTarget = try readChoice("sort target")
    let sortOrder: SortOrder = try readChoice("sort order")
    var query = RangeQuery(try readKeyRange())
    query.keysOnly = flags.contains(.keysOnly)
    query.countOnly = flags.contains(.countOnly)
    query.sortTarget = sortTarget
    query.sortOrder = sortOrder
    query.revision = try readSigned()
    query.limit = try readSigned()
    query.minModRevision = try readSigned()
    query.maxModRevision = try readSigned()
    query.minCreateRevision = try readSigned()
    query.maxCreateRevision = try readSigned()
    return query
  }

  private mutating func readFlags(_ known: Flags) throws(DecodingFailure) -> Flags {
    let start = offset
    let flags = Flags(rawValue: try readByte())
    guard flags.isSubset(of: known) else { throw .malformed(offset: start, "unknown flags") }
    return flags
  }

  private mutating func readChoice<Choice: TaggedChoice>(_ name: String) throws(DecodingFailure) -> Choice {
    let start = offset
    let tag = Int(try readByte())
    guard tag < Choice.tagged.count else { throw .malformed(offset: start, "an unknown \(name)") }
    return Choice.tagged[tag]
  }
}

/// An enum without payloads whose position in `tagged` is its byte in the format. Never reorder these lists.
private protocol TaggedChoice: Equatable, Sendable {
  static var tagged: [Self] { get }
}

extension TaggedChoice {
  fileprivate var tag: UInt8 {
    guard let place = Self.tagged.firstIndex(of: self) else { preconditionFailure("\(self) has no tag") }
    return UInt8(place)
  }
}

extension CompareResult: TaggedChoice {
  fileprivate static var tagged: [CompareResult] { [.equal, .greater, .less, .notEqual] }
}

extension SortTarget: TaggedChoice {
  fileprivate static var tagged: [SortTarget] { [.key, .version, .create, .mod, .value] }
}

extension SortOrder: TaggedChoice {
  fileprivate static var tagged: [SortOrder] { [.none, .ascend, .descend] }
}

import Keyspace
import Primitives

// The encoding of a command batch in the log, between peers and in forwarded proposals:
//
//   version u8 · lease clock (signed varint, ms) · count · forwarded parts · count · commands
//
// `ProposalOrigin` describes the parts. A command is one tag byte and its fields: see `RequestCodec` for the keyspace,
// `ClusterCodec` for members, `AuthCodec` for users. Tags are never reused. A change of any layout raises the version,
// and members write a version that the whole cluster can read.

extension CommandBatch {
  /// The newest format that this build writes and can read.
  package static let formatVersion: UInt8 = 3
  /// The format without lasting keys.
  private static let plainVersion: UInt8 = 2

  /// Whether this build can read batches of this format.
  package static func reads(version: UInt8) -> Bool { version == formatVersion || version == plainVersion }

  /// - Parameter approximateBytes: the size of the commands, if it is known: see `Command.approximateBytes`.
  package func encoded(approximateBytes: Int = 0) -> [UInt8] {
    var writer = ByteWriter(reserving: 16 + max(approximateBytes + origins.count * 24, commands.count * 32))
    writer.writeByte(Self.formatVersion)
    writer.writeSigned(clock.milliseconds)
    writer.write(origins)
    writer.write(commands)
    return writer.bytes
  }

  package init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    let version = try reader.readByte()
    guard Self.reads(version: version) else { throw .unknownVersion(UInt64(version)) }
    let clock = LeaseClock(milliseconds: try reader.readSigned())
    let offset = reader.offset
    let origins = try reader.readForwardedParts()
    let commands = try reader.readCommands()
    try reader.finish()
    guard origins.fit(commands.count) else { throw .malformed(offset: offset, "more forwarded commands than commands") }
    self.init(clock: clock, commands: commands, origins: origins)
  }
}

extension [ForwardedPart] {
  fileprivate func fit(_ commandCount: Int) -> Bool {
    var rest = commandCount
    for part in self {
      guard part.commandCount <= rest else { return false }
      rest -= part.commandCount
    }
    return true
  }
}

private enum CommandTag: UInt8 {
  case put = 1
  case delete = 2
  case transaction = 3
  case compact = 4
  case leaseGrant = 5
  case leaseRevoke = 6
  case leaseRenew = 7
  case leaseExpire = 8
  case grantAndTransact = 9
  case tick = 10
  case alarm = 11
  case member = 12
  case clusterVersion = 13
  case grantTransactAndRevoke = 14
  case auth = 15
  case authored = 16
  case deleteUnchanged = 17
  case putUnchanged = 18
  case lastingKeys = 19
}

extension ByteWriter {
  private mutating func writeTag(_ tag: CommandTag) { writeByte(tag.rawValue) }

  /// A count and the commands, as in a batch.
  package mutating func write(_ commands: [Command]) {
    writeCount(commands.count)
    for command in commands { write(command) }
  }

  package mutating func write(_ command: Command) {
    switch command {
    case .put(let request):
      writeTag(.put)
      write(request)
    case .delete(let request):
      writeTag(.delete)
      write(request)
    case .transaction(let request):
      writeTag(.transaction)
      write(request)
    case .deleteUnchanged(let request):
      writeTag(.deleteUnchanged)
      write(request)
    case .putUnchanged(let request):
      writeTag(.putUnchanged)
      write(request)
    case .compact(let revision):
      writeTag(.compact)
      writeSigned(revision)
    case .leaseGrant(let id, let ttl):
      writeTag(.leaseGrant)
      write(LeaseGrant(id: id, ttlMilliseconds: ttl))
    case .leaseRevoke(let id):
      writeTag(.leaseRevoke)
      writeFixed(id)
    case .leaseRenew(let ids):
      writeTag(.leaseRenew)
      write(ids)
    case .leaseExpire(let ids):
      writeTag(.leaseExpire)
      write(ids)
    case .grantAndTransact(let grants, let request, let revokes):
      write(granting: grants, request, revoking: revokes)
    case .tick:
      writeTag(.tick)
    case .alarm(let action, let alarm):
      writeTag(.alarm)
      writeByte(action.rawValue)
      write(alarm)
    case .member(let change):
      writeTag(.member)
      write(change)
    case .clusterVersion(let version):
      writeTag(.clusterVersion)
      write(version)
    case .auth(let command):
      writeTag(.auth)
      write(command)
    case .authored(let author, let inner):
      writeTag(.authored)
      write(author)
      write(inner)
    case .lastingKeys(let prefix):
      writeTag(.lastingKeys)
      writeBytes(prefix)
    }
  }

  private mutating func write(granting grants: [LeaseGrant], _ request: TransactionRequest, revoking ids: [LeaseID]) {
    writeTag(ids.isEmpty ? .grantAndTransact : .grantTransactAndRevoke)
    writeCount(grants.count)
    for grant in grants { write(grant) }
    write(request)
    if !ids.isEmpty { write(ids) }
  }

  package mutating func write(_ alarm: Alarm) {
    writeFixed(alarm.memberID)
    writeByte(alarm.kind.rawValue)
  }

  private mutating func write(_ grant: LeaseGrant) {
    writeFixed(grant.id)
    writeSigned(grant.ttlMilliseconds)
  }

  private mutating func write(_ ids: [LeaseID]) {
    writeCount(ids.count)
    for id in ids { writeFixed(id) }
  }
}

extension ByteReader {
  package mutating func readCommands() throws(DecodingFailure) -> [Command] {
    let count = try readCount()
    var commands: [Command] = []
    commands.reserveCapacity(announced: count)
    for _ in 0..<count { commands.append(try readCommand()) }
    return commands
  }

  package mutating func readCommand() throws(DecodingFailure) -> Command {
    let start = offset
    guard let tag = CommandTag(rawValue: try readByte()) else { throw .malformed(offset: start, "an unknown command") }
    switch tag {
    case .put: return .put(try readPut())
    case .delete: return .delete(try readDelete())
    case .transaction: return .transaction(try readTransaction())
    case .deleteUnchanged: return .deleteUnchanged(try readDeleteUnchanged())
    case .putUnchanged: return .putUnchanged(try readPutUnchanged())
    case .compact: return .compact(revision: try readSigned())
    case .leaseGrant:
      let grant = try readGrant()
      return .leaseGrant(id: grant.id, ttlMilliseconds: grant.ttlMilliseconds)
    case .leaseRevoke: return .leaseRevoke(id: try readFixed())
    case .leaseRenew: return .leaseRenew(ids: try readLeaseIDs())
    case .leaseExpire: return .leaseExpire(ids: try readLeaseIDs())
    case .grantAndTransact:
      return .grantAndTransact(grants: try readGrants(), request: try readTransaction())
    case .grantTransactAndRevoke:
      let (grants, request) = (try readGrants(), try readTransaction())
      return .grantAndTransact(grants: grants, request: request, revokes: try readLeaseIDs())
    case .tick: return .tick
    case .alarm:
      let offset = offset
      guard let action = AlarmAction(rawValue: try readByte()) else {
        throw .malformed(offset: offset, "an unknown action on an alarm")
      }
      return .alarm(action, try readAlarm())
    case .member: return .member(try readMemberChange())
    case .clusterVersion: return .clusterVersion(try readVersion())
    case .auth: return .auth(try readAuthCommand())
    case .authored: return try readAuthored()
    case .lastingKeys: return .lastingKeys(below: try readBytes())
    }
  }

  private mutating func readAuthored() throws(DecodingFailure) -> Command {
    let author = try readAuthor()
    let offset = offset
    guard isAtEnd || bytes[position] != CommandTag.authored.rawValue else {
      throw .malformed(offset: offset, "a command with nested authors")
    }
    return .authored(author, try readCommand())
  }

  package mutating func readAlarm() throws(DecodingFailure) -> Alarm {
    let memberID = try readFixed(UInt64.self)
    let offset = offset
    guard let kind = Alarm.Kind(rawValue: try readByte()) else {
      throw .malformed(offset: offset, "an unknown kind of alarm")
    }
    return Alarm(memberID: memberID, kind: kind)
  }

  private mutating func readGrants() throws(DecodingFailure) -> [LeaseGrant] {
    var grants: [LeaseGrant] = []
    for _ in 0..<(try readCount(minimumSize: 9)) { grants.append(try readGrant()) }
    return grants
  }

  private mutating func readGrant() throws(DecodingFailure) -> LeaseGrant {
    let id = try readFixed(LeaseID.self)
    return LeaseGrant(id: id, ttlMilliseconds: try readSigned())
  }

  private mutating func readLeaseIDs() throws(DecodingFailure) -> [LeaseID] {
    let count = try readCount(minimumSize: 8)
    var ids: [LeaseID] = []
    ids.reserveCapacity(count)
    for _ in 0..<count { ids.append(try readFixed()) }
    return ids
  }
}

import Primitives
import References
import SidecarCore
import SpaceRule
import TextFormats

/// What a janitor has learned about one file, directory, object, image or volume.
package struct JanitorNews: Hashable, Sendable {
  package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
    /// The kernel or the container engine has reported these three.
    case opened, written, removed
    /// Its times are newer than its last known use.
    case touched
    /// It exists with this size. An unknown one is adopted.
    case found
    case absent
    /// A store's access log has recorded these two.
    case loggedRead, loggedWrite
  }

  package var key: Bytes
  package var kind: Kind
  /// 0 if it is unknown.
  package var sizeBytes: Int64
  /// For `found`, `touched` and what a log has recorded: how long it has been unused.
  package var idleMilliseconds: Int64

  package init(_ key: Bytes, _ kind: Kind, sizeBytes: Int64 = 0, idleMilliseconds: Int64 = 0) {
    (self.key, self.kind, self.sizeBytes, self.idleMilliseconds) = (key, kind, sizeBytes, idleMilliseconds)
  }

  package var isFromKernel: Bool { kind == .opened || kind == .written || kind == .removed }
  package var isFromLog: Bool { kind == .loggedRead || kind == .loggedWrite }

  package var request: EntryRequest {
    switch kind {
    case .opened,
      .touched where idleMilliseconds == 0:
      return sizeBytes > 0 ? .read(sizeBytes: sizeBytes) : .hit
    case .written: return .register(EntryRegistration(sizeBytes: sizeBytes))
    case .removed, .absent: return .evict
    case .found:
      var registration = EntryRegistration(sizeBytes: sizeBytes, idleMilliseconds: idleMilliseconds)
      registration.correctsSize = true
      return .register(registration)
    case .touched, .loggedRead, .loggedWrite:
      var use = EntryRegistration(
        sizeBytes: sizeBytes > 0 ? sizeBytes : nil, idleMilliseconds: max(1, idleMilliseconds))
      use.lateUse = kind == .loggedWrite ? .write : .read
      return .register(use)
    }
  }
}

/// A janitor's request about the entries of its store: the body of `POST /v1/folder?cache=NAME` on the event socket. It is
/// binary, because a comparison reads millions of entries. The first byte of a request and of an answer is the version.
package enum JanitorRequest: Hashable, Sendable {
  /// One page of entries, in the order of their keys. An empty key asks for the first.
  case entries(after: Bytes)
  /// Asks which of these keys have live entries.
  case living([Bytes])
  case report([JanitorNews])
  case census(JanitorCensus)
  case log(LogRound)
  /// The entries that have these keys. Only a janitor in the sidecar's process asks this.
  case entriesWithKeys([Bytes])
  /// The janitor has deleted the blobs of these entries for space by itself. See `JanitorCensus.place`.
  case deletedForSpace([Bytes], place: String, limit: SpaceLimit?)
  /// Asks for `Standings`.
  case standings([Bytes], withReferrers: Bool = true)
  /// Asks which of these keys have live entries whose references are not known.
  case unreadActions([Bytes])
  case references([ReferenceNews])
  /// Asks what these actions name.
  case storedReferences([Bytes])

  package static let path = "/v1/folder"
  /// The most keys in a request or an answer.
  package static let maxKeys = 4_096
  fileprivate static let version: UInt8 = 1

  package var isAboutReferences: Bool {
    switch self {
    case .unreadActions, .references, .storedReferences: true
    default: false
    }
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.writeByte(Self.version)
    switch self {
    case .entries(let after):
      writer.writeByte(0)
      writer.writeBytes(after)
    case .living(let keys):
      writer.writeByte(1)
      for key in keys { writer.writeBytes(key) }
    case .report(let news):
      writer.writeByte(2)
      for one in news {
        writer.writeBytes(one.key)
        writer.writeByte(one.kind.rawValue)
        writer.writeSigned(one.sizeBytes)
        writer.writeSigned(one.idleMilliseconds)
      }
    case .census(let census):
      writer.writeByte(3)
      var json = JSONWriter()
      json.object { census.encode(into: &$0) }
      writer.bytes += json.bytes
    case .log(let round):
      writer.writeByte(4)
      round.encode(into: &writer)
    case .entriesWithKeys(let keys):
      writer.writeByte(5)
      for key in keys { writer.writeBytes(key) }
    case .standings(let keys, let withReferrers):
      writer.writeByte(withReferrers ? 7 : 10)
      for key in keys { writer.writeBytes(key) }
    case .storedReferences(let keys):
      writer.writeByte(11)
      for key in keys { writer.writeBytes(key) }
    case .unreadActions(let keys):
      writer.writeByte(8)
      for key in keys { writer.writeBytes(key) }
    case .references(let news):
      writer.writeByte(9)
      for one in news { one.encode(into: &writer) }
    case .deletedForSpace(let keys, let place, let limit):
      writer.writeByte(6)
      writer.writeText(place + Self.suffix(naming: limit))
      for key in keys { writer.writeBytes(key) }
    }
    return writer.bytes
  }

  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    try reader.readVersion()
    switch try reader.readByte() {
    case 0: self = .entries(after: try reader.readBytes())
    case 1: self = .living(try reader.readKeys())
    case 2: self = .report(try reader.readAll(Self.news))
    case 3:
      let json = try? JSONValue(parsing: reader.readRest(), maxBytes: Limits.maxEventLineBytes)
      guard let census = json.flatMap(JanitorCensus.init) else { throw .malformed(offset: 2, "not a valid census") }
      self = .census(census)
    case 4: self = .log(try LogRound(from: &reader))
    case 5: self = .entriesWithKeys(try reader.readKeys())
    case 6:
      let place = try reader.readText()
      let keys = try reader.readKeys()
      let limit = SpaceLimit.allCases.first { place.hasSuffix(Self.suffix(naming: $0)) }
      self = .deletedForSpace(keys, place: String(place.dropLast(Self.suffix(naming: limit).count)), limit: limit)
    case 7: self = .standings(try reader.readKeys())
    case 8: self = .unreadActions(try reader.readKeys())
    case 9: self = .references(try reader.readAll(ReferenceNews.init))
    case 10: self = .standings(try reader.readKeys(), withReferrers: false)
    case 11: self = .storedReferences(try reader.readKeys())
    default: throw .malformed(offset: 1, "an unknown kind of request")
    }
    try reader.finish()
  }

  /// The limit is sent at the end of the place.
  private static func suffix(naming limit: SpaceLimit?) -> String {
    limit.map { ", by the limit `\($0.rawValue)`" } ?? ""
  }

  private static func news(_ reader: inout ByteReader) throws(DecodingFailure) -> JanitorNews {
    let key = try reader.readKey()
    guard let kind = JanitorNews.Kind(rawValue: try reader.readByte()) else {
      throw .malformed(offset: reader.offset, "an unknown kind of news")
    }
    return JanitorNews(
      key, kind, sizeBytes: min(max(0, try reader.readSigned()), Limits.maxEntrySizeBytes),
      idleMilliseconds: min(max(0, try reader.readSigned()), CachePolicy.maxTTLMilliseconds))
  }
}

/// The answer to a `JanitorRequest`.
package struct JanitorAnswer: Hashable, Sendable {
  package struct Entry: Hashable, Sendable {
    package var key: Bytes
    package var isLive: Bool
    package var sizeBytes: Int64
    /// The wall time up to which the sidecar has accounted for uses; 0 if it was not asked for.
    package var usedUntilMilliseconds: Int64
    /// By how much the last use and its window lie before that time, after an adoption or a clock that was set back. It is
    /// not encoded, so only a janitor in the sidecar's process gets it.
    package var idleAtAdoptionSeconds: UInt32 = 0
    /// It is being evicted, or has been unused for its TTL.
    package var isDue: Bool

    package init(_ key: Bytes, isLive: Bool, sizeBytes: Int64, usedUntilMilliseconds: Int64 = 0, isDue: Bool = false) {
      (self.key, self.isLive, self.sizeBytes) = (key, isLive, sizeBytes)
      (self.usedUntilMilliseconds, self.isDue) = (usedUntilMilliseconds, isDue)
    }
  }

  package var policy: CachePolicy
  /// Whether a hook has ever reported a use of the cache.
  package var isReported: Bool
  /// The key after which the next page begins; empty after the last.
  package var next = Bytes()
  package var entries: [Entry] = []
  /// Only the answer to that question has them, and then a version of its own.
  package var standings: Standings?
  private static let versionWithStandings: UInt8 = 2
  /// The same for `storedReferences`: each action whose references are known, with all that it names through its parts.
  package var references: [ActionPart]?
  private static let versionWithReferences: UInt8 = 3

  package init(_ policy: CachePolicy, isReported: Bool) { (self.policy, self.isReported) = (policy, isReported) }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 256 + entries.count * 64)
    if let references {
      writer.writeByte(Self.versionWithReferences)
      Self.encode(references, into: &writer)
    } else {
      writer.writeByte(standings == nil ? JanitorRequest.version : Self.versionWithStandings)
      standings?.encode(into: &writer)
    }
    writer.writeText(policy.name)
    writer.writeCount(policy.given.count)
    for (name, value) in policy.given.sorted(by: { $0.key < $1.key }) {
      writer.writeText(name)
      writer.writeText(value)
    }
    writer.writeBool(isReported)
    writer.writeBytes(next)
    for entry in entries {
      writer.writeBytes(entry.key)
      writer.writeBool(entry.isLive)
      writer.writeSigned(entry.sizeBytes)
      writer.writeSigned(entry.usedUntilMilliseconds)
      writer.writeBool(entry.isDue)
    }
    return writer.bytes
  }

  private static func encode(_ references: [ActionPart], into writer: inout ByteWriter) {
    writer.writeCount(references.count)
    for action in references {
      writer.writeBytes(action.key)
      writer.writeCount(action.refs.count)
      for key in action.refs { writer.writeBytes(key) }
    }
  }

  private static func references(from reader: inout ByteReader) throws(DecodingFailure) -> [ActionPart] {
    var references: [ActionPart] = []
    for _ in 0..<(try reader.readCount()) {
      var action = ActionPart(key: try reader.readKey(), refs: [])
      for _ in 0..<(try reader.readCount()) { action.refs.append(try reader.readKey()) }
      references.append(action)
    }
    return references
  }

  /// Leaves out the settings that only a later version knows.
  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    if bytes.first == Self.versionWithStandings {
      _ = try reader.readByte()
      standings = try Standings(from: &reader)
    } else if bytes.first == Self.versionWithReferences {
      _ = try reader.readByte()
      references = try Self.references(from: &reader)
    } else {
      try reader.readVersion()
    }
    let name = try reader.readText()
    var settings: [CachePolicy.Setting] = []
    for _ in 0..<(try reader.readCount()) { settings.append((try reader.readText(), try reader.readText())) }
    do throws(CachePolicyError) {
      policy = try CachePolicy(name: name, settings: settings.filter { CachePolicy.knownSettings.contains($0.key) })
    } catch {
      throw .malformed(offset: reader.offset, "not a valid policy")
    }
    isReported = try reader.readBool()
    next = try reader.readBytes()
    entries = try reader.readAll { reader throws(DecodingFailure) in
      Entry(
        try reader.readKey(), isLive: try reader.readBool(), sizeBytes: try reader.readSigned(),
        usedUntilMilliseconds: try reader.readSigned(), isDue: try reader.readBool())
    }
  }
}

extension ByteReader {
  fileprivate mutating func readVersion() throws(DecodingFailure) {
    let version = try readByte()
    guard version == JanitorRequest.version else { throw .unknownVersion(UInt64(version)) }
  }

  mutating func readKey() throws(DecodingFailure) -> Bytes {
    let key = try readBytes()
    guard (1...Limits.maxCacheKeyBytes).contains(key.count) else { throw .malformed(offset: offset, "not a valid key") }
    return key
  }

  fileprivate mutating func readKeys() throws(DecodingFailure) -> [Bytes] {
    try readAll { reader throws(DecodingFailure) in try reader.readKey() }
  }

  /// Reads elements up to the end.
  fileprivate mutating func readAll<Element>(
    _ read: (inout ByteReader) throws(DecodingFailure) -> Element
  ) throws(DecodingFailure) -> [Element] {
    var elements: [Element] = []
    while !isAtEnd {
      guard elements.count < JanitorRequest.maxKeys else { throw .malformed(offset: offset, "too many keys") }
      elements.append(try read(&self))
    }
    return elements
  }
}

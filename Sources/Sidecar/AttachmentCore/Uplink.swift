import InsightCore
import Primitives
import SidecarCore

/// A message from an attached sidecar to its member.
package enum Uplink: Hashable, Sendable {
  /// The first message.
  case hello(Hello)
  case perform(Batch)
  /// The answer to each of the member's beats.
  case beat([CacheNews])
  /// At the first beat, and whenever it changes.
  case condition(Condition)

  /// What `doctor` has to know of the sidecar's machine.
  package struct Condition: Hashable, Sendable {
    /// As the next session will use them.
    package var certificates: [Checkup.Certificate]
    package var refusedReload: String?
    package var configDifference: Checkup.ConfigDifference?

    package init(
      certificates: [Checkup.Certificate] = [], refusedReload: String? = nil,
      configDifference: Checkup.ConfigDifference? = nil
    ) {
      self.configDifference = configDifference
      self.certificates = certificates
      self.refusedReload = refusedReload
    }
  }

  package struct Process: Hashable, Sendable {
    /// Differs for each start of the sidecar.
    package var id: String
    package var version: String

    package init(id: String, version: String) {
      self.id = id
      self.version = version
    }
  }

  package struct Hello: Hashable, Sendable {
    package var name: String
    /// The sidecar's `--sidecar-prefix`.
    package var prefix: Bytes
    /// Nothing waits for the sidecar when it is away.
    package var isTemporary = false
    /// The caches whose folders the sidecar keeps.
    package var roots: [String] = []
    /// The sidecar has just started, or has refused reports since its last session.
    package var hasMissedUses = true
    /// Nil from a command, and from a sidecar that is too old to tell it.
    package var process: Process?

    package init(name: String, prefix: Bytes) {
      self.name = name
      self.prefix = prefix
    }

    /// Begins the name of a command that attaches to make its calls.
    package static let prefixOfCommands = "command-"

    /// Nil unless the sidecar's release is too old.
    package var refusal: String? {
      let isCommand = isTemporary && name.hasPrefix(Self.prefixOfCommands)
      let isTooOld = process.map { OldestRelease.excludes($0.version) } ?? !isCommand
      return isTooOld ? OldestRelease.refusal(of: name, version: process?.version) : nil
    }
  }

  /// Requests for one cache, which may be carried out twice.
  package struct Batch: Hashable, Sendable {
    package var number: UInt64
    package var cache: String
    /// How the requests have reached the sidecar.
    package var hook: String
    package var keys: [Bytes] = []
    /// One for each key. Of a registration, only what a log or a folder can tell is sent.
    package var requests: [EntryRequest] = []

    package init(number: UInt64, cache: String, hook: String) {
      self.number = number
      self.cache = cache
      self.hook = hook
    }
  }

  package struct CacheNews: Hashable, Sendable {
    package var cache: String
    /// Uses of the cache are reported to this sidecar, so its absence is a gap.
    package var isInUse = false
    /// A hook has a fault, or has a log to catch up with.
    package var isDeaf = false
    /// The hits that the sidecar has coalesced since the last beat.
    package var coalescedCount: UInt64 = 0
    /// Since the last beat.
    package var lookups = Lookups()
    package var hooks: [Checkup.Hook] = []

    package init(cache: String) { self.cache = cache }
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 64)
    switch self {
    case .hello(let hello):
      writer.writeByte(0)
      writer.writeText(hello.name)
      writer.writeBytes(hello.prefix)
      writer.writeBool(hello.isTemporary)
      writer.writeList(hello.roots) { $0.writeText($1) }
      writer.writeBool(hello.hasMissedUses)
      if let process = hello.process {
        writer.writeText(process.id)
        writer.writeText(process.version)
      }
    case .perform(let batch):
      writer.writeByte(1)
      writer.writeVarint(batch.number)
      writer.writeText(batch.cache)
      writer.writeText(batch.hook)
      writer.writeList(batch.keys) { $0.writeBytes($1) }
      for request in batch.requests { writer.write(request) }
    case .beat(let caches):
      writer.writeByte(2)
      writer.writeList(caches) { $1.encode(into: &$0) }
    case .condition(let condition):
      writer.writeByte(3)
      writer.writeList(condition.certificates) { $0.write($1) }
      writer.writeText(condition.refusedReload ?? "")
      writer.writeText(condition.configDifference?.text ?? "")
      writer.writeText(condition.configDifference?.remedy ?? "")
    }
    return writer.bytes
  }

  /// Nil for a message of a later release.
  package init?(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    switch try reader.readByte() {
    case 0:
      var hello = Hello(name: try reader.readText(), prefix: try reader.readBytes())
      hello.isTemporary = try reader.readBool()
      hello.roots = try reader.readList { reader throws(DecodingFailure) in try reader.readText() }
      hello.hasMissedUses = try reader.readBool()
      if !reader.isAtEnd { hello.process = Process(id: try reader.readText(), version: try reader.readText()) }
      self = .hello(hello)
    case 1:
      var batch = Batch(number: try reader.readVarint(), cache: try reader.readText(), hook: try reader.readText())
      batch.keys = try reader.readList { reader throws(DecodingFailure) in try reader.readEntryKey() }
      for _ in batch.keys { batch.requests.append(try reader.readRequest()) }
      self = .perform(batch)
    case 2: self = .beat(try reader.readList(CacheNews.init(decoding:)))
    case 3:
      let certificates = try reader.readList { reader throws(DecodingFailure) in try reader.readCertificate() }
      var condition = Condition(certificates: certificates, refusedReload: try reader.readOptionalText())
      if !reader.isAtEnd, let text = try reader.readOptionalText() {
        condition.configDifference = .init(text, remedy: try reader.readText())
      }
      self = .condition(condition)
    default: return nil
    }
  }
}

extension Uplink.CacheNews {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeText(cache)
    writer.writeBool(isInUse)
    writer.writeBool(isDeaf)
    writer.writeVarint(coalescedCount)
    writer.writeSigned(lookups.hits)
    writer.writeSigned(lookups.misses)
    writer.writeList(hooks) { $0.write($1) }
  }

  fileprivate init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    self.init(cache: try reader.readText())
    isInUse = try reader.readBool()
    isDeaf = try reader.readBool()
    coalescedCount = try reader.readTally()
    lookups.hits = try reader.readAmount(upTo: Int64(UInt32.max))
    lookups.misses = try reader.readAmount(upTo: Int64(UInt32.max))
    hooks = try reader.readList { reader throws(DecodingFailure) in try reader.readHook() }
  }
}

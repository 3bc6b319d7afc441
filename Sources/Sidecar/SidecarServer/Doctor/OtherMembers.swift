import AttachedSidecars
import CacheSidecar
import DeliveryCore
import InsightCore
import Primitives
import SidecarCore
import TextFormats

/// Asks the sidecars of the other members what only they know, so that each member gives the same answers. A member that
/// does not answer in time is left out.
package struct OtherMembers: Sendable {
  /// Returns the answers by member; an empty one from a member without a sidecar.
  package typealias Ask = @Sendable (_ question: String, _ patience: Duration) async -> [String: [UInt8]]

  private enum Topic: String {
    case checkup, attached, subscribers
    /// A cache, the first and the last sequence number, and a prefix in base64 follow it.
    case causes
    /// The name of a cache follows it.
    case ages, hits
    /// The ID of a pipeline follows it.
    case waiting
  }

  /// Longer than a member's checkup waits for a store without a quorum.
  private static let checkupPatience = Duration.seconds(3)
  private static let patience = Duration.seconds(2)
  /// A cancel or a limit on space waits for this answer.
  private static let waitingPatience = Duration.milliseconds(500)

  private let ask: Ask
  /// It does not wait for a member that has left its last question unanswered.
  private let askPromptly: Ask

  package init(_ ask: @escaping Ask = { _, _ in [:] }, promptly: Ask? = nil) {
    self.ask = ask
    askPromptly = promptly ?? ask
  }

  // MARK: Asking

  /// Nil for a member without a sidecar.
  func checkups() async -> [String: Checkup?] {
    var checkups: [String: Checkup?] = [:]
    for (member, bytes) in await ask(Topic.checkup.rawValue, Self.checkupPatience) {
      let checkup = Self.json(bytes).flatMap { try? Checkup($0) }
      if checkup != nil || bytes.isEmpty { checkups.updateValue(checkup, forKey: member) }
    }
    return checkups
  }

  func attached() async -> [Checkup.Attached] {
    await ask(Topic.attached.rawValue, Self.patience).values.compactMap(Self.json).flatMap(Checkup.Attached.list)
  }

  /// All subscribers, each as the member sees it to which it is connected.
  func subscribers(of hub: EventHub) async -> [SubscriberStatistics] {
    let own = await hub.statistics()
    guard hub.directory.records.values.contains(where: hub.isServedElsewhere) else { return own }
    let answers = await ask(Topic.subscribers.rawValue, Self.patience)
    let connected = answers.values.flatMap { (try? Self.subscribers(in: $0)) ?? [] }
    let byName = Dictionary(connected.map { ($0.name, $0) }) { first, _ in first }
    return own.map { $0.isConnected ? $0 : byName[$0.name] ?? $0 }
  }

  /// Adds the causes that only the member knows which has decided an eviction. The keys of `ends` begin with `prefix`.
  func completing(_ ends: [EntryStory.End], below prefix: Bytes, in cache: String) async -> [EntryStory.End] {
    let sequences = ends.filter(\.lacksCause).map(\.sequence)
    guard let first = sequences.min(), let last = sequences.max() else { return ends }
    let answers = await ask("\(Topic.causes) \(cache) \(first) \(last) \(Base64.text(of: prefix))", Self.patience)
    var completed = ends
    for causes in answers.values.compactMap({ try? Self.causes(in: $0) }) {
      for place in ends.indices where completed[place].lacksCause {
        if let cause = causes[ends[place].sequence] { completed[place].cause = cause }
      }
    }
    return completed
  }

  private static func causes(in bytes: [UInt8]) throws(DecodingFailure) -> [UInt64: EvictionCause] {
    var reader = ByteReader(bytes)
    var causes: [UInt64: EvictionCause] = [:]
    while !reader.isAtEnd {
      let sequence = try reader.readVarint()
      causes[sequence] = try EvictionCause.decode(from: &reader)
    }
    return causes
  }

  func ages(of cache: String) async -> [String: AgeBook] {
    await ask("\(Topic.ages) \(cache)", Self.patience).compactMapValues { try? InsightRecord(decoding: $0).ages }
  }

  package func coalescedHits(of cache: String) async -> CoalescedHits {
    let answers = await askPromptly("\(Topic.hits) \(cache)", Self.waitingPatience)
    return answers.values.compactMap { try? CoalescedHits(decoding: $0) }.reduce(into: CoalescedHits()) { $0.add($1) }
  }

  /// One number for each member that knows the question.
  func waitingCallCounts(of pipeline: String) async -> [Int] {
    let answers = await ask("\(Topic.waiting) \(pipeline)", Self.waitingPatience)
    return answers.values.compactMap { Int(String(decoding: $0, as: UTF8.self)) }
  }

  private static func json(_ bytes: [UInt8]) -> JSONValue? { try? JSONValue(parsing: bytes, maxBytes: .max) }

  // MARK: Answering

  /// Empty for a question that only a later release knows.
  static func answer(_ question: String, _ sidecar: Sidecar, _ api: CheckupAPI) async -> [UInt8] {
    let words = question.split(separator: " ").map(String.init)
    switch words.first.flatMap(Topic.init) {
    case .checkup?: return await api.checkup(surveys: false).json
    case .attached?:
      var writer = JSONWriter()
      writer.object { Checkup.Attached.encode(api.attachments.facts, into: &$0) }
      return writer.bytes
    case .subscribers?: return encoded(await sidecar.hub.statistics().filter(\.isConnected))
    case .causes?: return await causes(askedBy: Array(words.dropFirst()), sidecar)
    case .ages?:
      guard let cache = words.last.flatMap({ sidecar.caches[$0] }) else { return [] }
      var record = InsightRecord(at: 0)
      record.ages = AdviceAPI.presentAges(of: cache)
      return record.encoded()
    case .hits?: return CoalescedHits.encoded(words.last.flatMap { sidecar.caches[$0] }?.coalescedHits ?? [])
    case .waiting?:
      let id = String(decoding: question.utf8.dropFirst("\(Topic.waiting) ".utf8.count), as: UTF8.self)
      return Array(String(sidecar.pipelines.waitingCallCount(of: id)).utf8)
    case nil: return []
    }
  }

  private static func causes(askedBy words: [String], _ sidecar: Sidecar) async -> [UInt8] {
    guard words.count >= 3, let cache = sidecar.caches[words[0]] else { return [] }
    guard let first = UInt64(words[1]), let last = UInt64(words[2]), first <= last else { return [] }
    let prefix = words.dropFirst(3).first.flatMap { Base64.bytes(of: $0) } ?? Bytes()
    // The members record evictions in slightly different orders, so these numbers may span more than a page.
    var query = GonePage.Query(prefix: prefix, limit: 2 * Limits.maxListPage)
    query.sequences = first...last
    var writer = ByteWriter()
    for item in await sidecar.insight.gone(query, in: cache)?.items ?? [] where !item.end.lacksCause {
      writer.writeVarint(item.end.sequence)
      EvictionCause.encode(item.end.cause, into: &writer)
    }
    return writer.bytes
  }

  private static func encoded(_ connected: [SubscriberStatistics]) -> [UInt8] {
    var writer = ByteWriter()
    writer.writeCount(connected.count)
    for subscriber in connected {
      writer.writeText(subscriber.name)
      writer.writeBool(subscriber.isPaused)
      writer.writeVarint(subscriber.head)
      writer.writeVarint(subscriber.acknowledged)
      writer.writeCount(subscriber.unacknowledged)
      writer.writeCount(subscriber.parked)
      writer.writeVarint(subscriber.redelivered)
    }
    return writer.bytes
  }

  private static func subscribers(in bytes: [UInt8]) throws(DecodingFailure) -> [SubscriberStatistics] {
    var reader = ByteReader(bytes)
    var connected: [SubscriberStatistics] = []
    for _ in 0..<(try reader.readCount()) {
      let subscriber = SubscriberStatistics(
        name: try reader.readText(), isConnected: true, isPaused: try reader.readBool(), head: try reader.readVarint(),
        acknowledged: try reader.readVarint(), unacknowledged: Int(clamping: try reader.readVarint()),
        parked: Int(clamping: try reader.readVarint()), redelivered: try reader.readVarint())
      connected.append(subscriber)
    }
    return connected
  }
}

import DequeModule
import EtcdAPI
import FoundationEssentials

/// The state of all watches of one stream. Decides what each message from the server means for them. Uses neither a
/// connection nor a consumer.
///
/// The server chooses the ID of each watch, and tells it in its answer. That answer does not name the request, and etcd's
/// `grpc-proxy` answers in any order, so only one watch is requested at a time.
package struct WatchStreamState {
  /// The effects of a message, in order.
  package enum Action: Equatable {
    case deliver(WatchKey, EtcdClient.WatchBatch, bytes: Int)
    /// The watch has ended and was removed from the table.
    case end(WatchKey, EtcdError)
    /// Send this request.
    case request(EtcdWatchRequest)
    /// The server no longer accepts the stream's token.
    case renewToken
  }

  private enum Phase: Equatable {
    /// Requested as soon as there is a stream, and the watches before it are answered.
    case absent
    case making
    case standing(Int64)
    /// Cancelled on the server until the consumer has caught up.
    case parked
  }

  private struct Entry {
    var target: WatchTarget
    var progress: WatchProgress
    var phase = Phase.absent
    /// The consumer has received the first, empty batch.
    var hasBegun = false
    /// The server has refused the watch, possibly because the token had expired.
    var wasDenied = false
  }

  private var entries: [WatchKey: Entry] = [:]
  private var keys: [Int64: WatchKey] = [:]
  /// The watches that are still to be requested, in order. Some may have been removed or parked since.
  private var queue: Deque<WatchKey> = []
  /// The watch whose request the server has yet to answer.
  private var asked: WatchKey?
  private var isOpen = false

  /// Whether progress reports for the whole stream can be trusted.
  private var believesStreamProgress = false
  private let hasCredentials: Bool

  /// - Parameter hasCredentials: whether a token can be renewed.
  package init(hasCredentials: Bool = false) { self.hasCredentials = hasCredentials }

  package var isEmpty: Bool { entries.isEmpty }

  // MARK: Adding and removing watches

  package mutating func add(_ key: WatchKey, _ target: WatchTarget) -> [Action] {
    entries[key] = Entry(target: target, progress: WatchProgress(startRevision: target.options.startRevision))
    return make(key)
  }

  package mutating func remove(_ key: WatchKey) -> [Action] {
    guard let entry = entries.removeValue(forKey: key) else { return [] }
    return cancel(entry.phase)
  }

  /// The consumer is slow: cancels the watch, so that the server keeps the remaining events.
  package mutating func park(_ key: WatchKey) -> [Action] {
    guard let phase = entries[key]?.phase, phase != .parked else { return [] }
    entries[key]!.phase = .parked
    entries[key]!.progress.interrupted()
    return cancel(phase)
  }

  package mutating func unpark(_ key: WatchKey) -> [Action] {
    guard entries[key]?.phase == .parked else { return [] }
    entries[key]!.phase = .absent
    return make(key)
  }

  package mutating func removeAll() -> [WatchKey] {
    defer { self = WatchStreamState(hasCredentials: hasCredentials) }
    return entries.keys.sorted()
  }

  // MARK: The stream

  package mutating func opened() -> [Action] {
    isOpen = true
    return entries.keys.sorted().flatMap { make($0) }
  }

  package mutating func lost() {
    isOpen = false
    believesStreamProgress = false
    keys = [:]
    queue = []
    asked = nil
    for key in entries.keys {
      entries[key]!.progress.interrupted()
      if entries[key]!.phase != .parked { entries[key]!.phase = .absent }
    }
  }

  /// Requests the progress of the whole stream; does nothing without one. Only call this for a server that answers
  /// after all events up to the revision in its answer.
  package mutating func requestProgress() -> [Action] {
    guard isOpen else { return [] }
    believesStreamProgress = true
    var request = EtcdWatchRequest()
    request.progressRequest = EtcdWatchProgressRequest()
    return [.request(request)]
  }

  private mutating func make(_ key: WatchKey) -> [Action] {
    guard isOpen else { return [] }
    queue.append(key)
    return askForNext()
  }

  private mutating func askForNext() -> [Action] {
    while asked == nil, let key = queue.popFirst() {
      guard let entry = entries[key], entry.phase == .absent else { continue }
      asked = key
      entries[key]!.phase = .making
      return [.request(Self.creation(of: entry))]
    }
    return []
  }

  private static func creation(of entry: Entry) -> EtcdWatchRequest {
    var create = EtcdWatchCreateRequest()
    create.key = Data(entry.target.range.key)
    create.rangeEnd = Data(entry.target.range.rangeEnd)
    create.startRevision = entry.progress.nextRevision ?? 0
    create.prevKv = entry.target.options.returnsPrevious
    create.progressNotify = entry.target.options.notifiesProgress
    if entry.target.options.skipsPuts { create.filters.append(.noput) }
    if entry.target.options.skipsDeletes { create.filters.append(.nodelete) }
    // Keeps every message below the server's size limit, however many events there are.
    create.fragment = true
    var request = EtcdWatchRequest()
    request.createRequest = create
    return request
  }

  /// A watch without an ID is cancelled when its answer comes.
  private mutating func cancel(_ phase: Phase) -> [Action] {
    switch phase {
    case .absent, .making, .parked: return []
    case .standing(let id):
      keys[id] = nil
      var request = EtcdWatchRequest()
      request.cancelRequest.watchID = id
      return [.request(request)]
    }
  }

  // MARK: Messages

  /// - Parameter bytes: the message's length.
  package mutating func received(_ response: EtcdWatchResponse, bytes: Int) -> [Action] {
    if response.created { return answered(response) + askForNext() }
    let id = response.watchID
    if response.canceled { return keys.removeValue(forKey: id).map { canceled($0, response) } ?? [] }
    if id == -1 { return streamProgress(response) }
    guard let key = keys[id], var entry = entries[key] else { return [] }
    defer { if entries[key] != nil { entries[key] = entry } }
    guard !response.events.isEmpty else {
      let revision = response.header.revision
      guard !response.fragment, entry.progress.advanced(to: revision) else { return [] }
      return [.deliver(key, EtcdClient.WatchBatch(events: [], revision: revision), bytes: 0)]
    }
    let events = response.events.filter { entry.target.range.contains($0.kv.key) }
    let whole = entry.progress.take(events, bytes: bytes, isFragment: response.fragment)
    if entry.progress.partialBytes > EtcdClientLimits.maxRevisionBytes {
      return remove(key) + [.end(key, .badAnswer("a revision of more than \(EtcdClientLimits.maxRevisionBytes) bytes"))]
    }
    guard let last = whole.last else { return [] }
    let batch = EtcdClient.WatchBatch(
      events: whole.map { EtcdClient.WatchEvent($0) }, revision: last.kv.modRevision)
    return [.deliver(key, batch, bytes: bytes + whole.count * EtcdClientLimits.eventOverheadBytes)]
  }

  /// The server has created the requested watch, or has refused it.
  private mutating func answered(_ response: EtcdWatchResponse) -> [Action] {
    guard let key = asked.take() else { return [] }
    let standing = Phase.standing(response.watchID)
    guard var entry = entries[key], entry.phase == .making else { return response.canceled ? [] : cancel(standing) }
    if response.canceled { return canceled(key, response) }
    defer { entries[key] = entry }
    keys[response.watchID] = key
    entry.phase = standing
    entry.wasDenied = false
    entry.progress.made(at: response.header.revision)
    guard !entry.hasBegun, let next = entry.progress.nextRevision else { return [] }
    entry.hasBegun = true
    return [.deliver(key, EtcdClient.WatchBatch(events: [], revision: next - 1), bytes: 0)]
  }

  /// All watches of the stream have reached this revision.
  private mutating func streamProgress(_ response: EtcdWatchResponse) -> [Action] {
    guard believesStreamProgress, response.events.isEmpty else { return [] }
    let revision = response.header.revision
    return entries.keys.sorted().compactMap { key in
      guard case .standing = entries[key]!.phase, entries[key]!.progress.advanced(to: revision) else { return nil }
      return .deliver(key, EtcdClient.WatchBatch(events: [], revision: revision), bytes: 0)
    }
  }

  private mutating func canceled(_ key: WatchKey, _ response: EtcdWatchResponse) -> [Action] {
    guard entries[key] != nil else { return [] }
    if response.compactRevision != 0 {
      entries[key] = nil
      return [.end(key, .compacted(compactRevision: response.compactRevision))]
    }
    let refusal = WatchRefusal(response.cancelReason)
    if hasCredentials, mayBeAboutToken(refusal, key) {
      entries[key]!.phase = .absent
      entries[key]!.wasDenied = true
      return [.renewToken]
    }
    entries[key] = nil
    return [.end(key, .refused(EtcdError.Refusal(code: refusal.code, message: refusal.message)))]
  }
}

extension WatchStreamState {
  /// Whether a new token may help. Some servers report an unknown token as missing permissions, so that error only
  /// counts if it occurs again.
  private func mayBeAboutToken(_ refusal: WatchRefusal, _ key: WatchKey) -> Bool {
    guard entries[key]?.wasDenied == false else { return false }
    return Verdict.isAboutToken(refusal.message) || refusal.code == .permissionDenied
  }
}

/// Why a server has refused a watch: plain text, or a status in Go's notation ("rpc error: code = X desc = Y").
package struct WatchRefusal: Equatable {
  package var code: EtcdError.Code
  package var message: String

  package init(_ text: String) {
    code = .cancelled
    message = text.isEmpty ? "the server has cancelled the watch" : text
    guard let lead = text.firstRange(of: "code = "), let description = text.firstRange(of: " desc = ") else { return }
    guard lead.upperBound <= description.lowerBound else { return }
    let name = text[lead.upperBound..<description.lowerBound]
    code = EtcdError.Code.allCases.first { $0.goName == name } ?? .unknown
    message = String(text[description.upperBound...])
  }
}

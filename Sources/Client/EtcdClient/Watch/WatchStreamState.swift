import DequeModule
import EtcdAPI
import FoundationEssentials

/// The state of all watches of one stream. Decides what each message from the server means for them. Uses neither a
/// connection nor a consumer.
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
    /// Created as soon as there is a stream.
    case absent
    case making(Int64)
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
  /// Requested watches, in order: when the server refuses one, it does not say which.
  private var asked: Deque<Int64> = []
  /// The client chooses the watch IDs. None is used twice.
  private var lastID: Int64 = 0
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
    asked = []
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
    guard isOpen, let entry = entries[key], entry.phase == .absent else { return [] }
    lastID += 1
    keys[lastID] = key
    asked.append(lastID)
    entries[key]!.phase = .making(lastID)
    var create = EtcdWatchCreateRequest()
    create.watchID = lastID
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
    return [.request(request)]
  }

  private mutating func cancel(_ phase: Phase) -> [Action] {
    switch phase {
    case .absent, .parked: return []
    case .making(let id), .standing(let id):
      keys[id] = nil
      var request = EtcdWatchRequest()
      request.cancelRequest.watchID = id
      return [.request(request)]
    }
  }

  // MARK: Messages

  /// - Parameter bytes: the message's length.
  package mutating func received(_ response: EtcdWatchResponse, bytes: Int) -> [Action] {
    var id = response.watchID
    if response.created {
      let oldest = asked.popFirst()
      // A watch that could not be created has the ID -1.
      if id == -1, let oldest { id = oldest }
    }
    if response.canceled { return canceled(id, response) }
    if id == -1 { return streamProgress(response) }
    guard let key = keys[id], var entry = entries[key] else { return [] }
    defer { if entries[key] != nil { entries[key] = entry } }
    if response.created {
      entry.phase = .standing(id)
      entry.wasDenied = false
      entry.progress.made(at: response.header.revision)
      guard !entry.hasBegun, let next = entry.progress.nextRevision else { return [] }
      entry.hasBegun = true
      return [.deliver(key, EtcdClient.WatchBatch(events: [], revision: next - 1), bytes: 0)]
    }
    guard !response.events.isEmpty else {
      let revision = response.header.revision
      guard !response.fragment, entry.progress.advanced(to: revision) else { return [] }
      return [.deliver(key, EtcdClient.WatchBatch(events: [], revision: revision), bytes: 0)]
    }
    let whole = entry.progress.take(response.events, bytes: bytes, isFragment: response.fragment)
    if entry.progress.partialBytes > EtcdClientLimits.maxRevisionBytes {
      return remove(key) + [.end(key, .badAnswer("a revision of more than \(EtcdClientLimits.maxRevisionBytes) bytes"))]
    }
    guard let last = whole.last else { return [] }
    let batch = EtcdClient.WatchBatch(
      events: whole.map { EtcdClient.WatchEvent($0) }, revision: last.kv.modRevision)
    return [.deliver(key, batch, bytes: bytes + whole.count * EtcdClientLimits.eventOverheadBytes)]
  }

  /// All watches of the stream have reached this revision.
  private mutating func streamProgress(_ response: EtcdWatchResponse) -> [Action] {
    guard believesStreamProgress, !response.created, response.events.isEmpty else { return [] }
    let revision = response.header.revision
    return entries.keys.sorted().compactMap { key in
      guard case .standing = entries[key]!.phase, entries[key]!.progress.advanced(to: revision) else { return nil }
      return .deliver(key, EtcdClient.WatchBatch(events: [], revision: revision), bytes: 0)
    }
  }

  private mutating func canceled(_ id: Int64, _ response: EtcdWatchResponse) -> [Action] {
    guard let key = keys.removeValue(forKey: id), entries[key] != nil else { return [] }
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

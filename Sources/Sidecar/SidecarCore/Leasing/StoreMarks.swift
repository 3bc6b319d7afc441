import Keyspace
import Primitives

/// What a sidecar has seen of a store that can be restored behind its back. The revision alone does not show a restore, because
/// other clients may raise it beyond the remembered one. So a few keys are remembered too: the journal's head, the store clock,
/// and the records of subscribers.
package struct StoreMarks: Hashable, Sendable {
  /// One write of a key.
  package struct Mark: Hashable, Sendable {
    package let revision: Int64
    fileprivate let checksum: UInt32
    /// A number in the value that never falls; 0 if the value has none.
    fileprivate let progress: UInt64
  }

  package enum Verdict: Hashable, Sendable {
    case continues
    case hasGoneBack
    /// The key has been written since. Only the store's history shows whether that was on top of this mark.
    case dependsOnHistory(Mark)
  }

  private static let formatLine = "store-marks 1"
  /// The ID follows the numbers of the second line. A reader that knows no ID passes over that word.
  private static let idLabel: String = "id="

  private let layout: StoreLayout
  private var marks: [Bytes: Mark] = [:]
  /// The highest revision in any answer.
  package private(set) var revision: Int64 = 0
  private var writtenRevision: Int64 = 0
  /// How often `StoreLayout.shownEpoch` had been written when it was last read.
  package var epochVersion: Int64 = 0
  /// The checksum of `StoreLayout.storeID`; nil until that has been read.
  private var storeID: UInt32?

  package init(layout: StoreLayout) { self.layout = layout }

  package subscript(key: Bytes) -> Mark? { marks[key] }

  /// These keys are never deleted.
  private var lastingKeys: [Bytes] { [layout.journalHead, layout.clock] }

  /// The revisions at which these keys were last written, as far as they are known.
  package var lastingRevisions: [(key: Bytes, revision: Int64)] {
    lastingKeys.compactMap { key in marks[key].map { (key, $0.revision) } }
  }

  // MARK: Answers of the store

  /// Takes the answer to a read of one key.
  package mutating func note(_ record: KeyRecord?, of key: Bytes, readAt revision: Int64) {
    note(revision: revision)
    if let record { return note(key, record.value, writtenAt: record.modRevision) }
    if marks[key]?.revision ?? 0 <= revision, !lastingKeys.contains(key) { marks[key] = nil }
  }

  package mutating func note(revision: Int64) { self.revision = max(self.revision, revision) }

  /// Takes the answer to a transaction that may write.
  package mutating func note(_ request: TransactionRequest, _ result: TransactionResult, at revision: Int64) {
    note(revision: revision)
    writtenRevision = max(writtenRevision, revision)
    guard result.succeeded else { return }
    for (operation, answer) in zip(request.success, result.results) {
      switch (operation, answer) {
      case (.put(let put), _): note(put.key, put.value, writtenAt: revision)
      case (.delete(let delete), _): if case .single(let key) = delete.range { note(nil, of: key, readAt: revision) }
      case (.transaction(let inner), .transaction(let outcome)): note(inner, outcome, at: revision)
      case (.transaction, _), (.range, _): break
      }
    }
  }

  private mutating func note(_ key: Bytes, _ value: Bytes, writtenAt revision: Int64) {
    let isMarked = key == layout.journalHead || key == layout.clock || key.hasPrefix(layout.allSubscribers)
    guard isMarked, revision > marks[key]?.revision ?? 0 else { return }
    marks[key] = mark(key, value, revision)
  }

  private func mark(_ key: Bytes, _ value: Bytes, _ revision: Int64) -> Mark {
    // The readers of these keys report a value that cannot be decoded.
    var progress: UInt64 = 0
    if key == layout.journalHead, let head = try? JournalHead(decoding: value) { progress = head.next }
    if key == layout.clock, let clock = try? StoreClockRecord(decoding: value) { progress = UInt64(clock.milliseconds) }
    return Mark(revision: revision, checksum: CRC32C.checksum(value.array), progress: progress)
  }

  package var knowsStoreID: Bool { storeID != nil }

  package mutating func note(storeID value: Bytes) { storeID = CRC32C.checksum(value.array) }

  // MARK: Verdicts

  /// Whether the store with this ID is certainly not the one of these marks. A store without an ID may be an older backup.
  package func areOfOtherStore(thanWithID value: Bytes?) -> Bool {
    guard let storeID, let value else { return false }
    return storeID != CRC32C.checksum(value.array)
  }

  /// Judges a key's present record. `known` is the key's mark from before the read was sent.
  package func judge(_ record: KeyRecord?, of key: Bytes, against known: Mark?) -> Verdict {
    guard let known else { return .continues }
    guard let record else { return lastingKeys.contains(key) ? .hasGoneBack : .continues }
    let present = mark(key, record.value, record.modRevision)
    if present == known { return .continues }
    let hasLostProgress = present.progress > 0 && present.progress < known.progress
    return present.revision <= known.revision || hasLostProgress ? .hasGoneBack : .dependsOnHistory(known)
  }

  /// Whether `record`, as it was read at the mark's revision, is the write that the mark stands for.
  package func confirms(_ record: KeyRecord?, _ known: Mark) -> Bool {
    record.map { mark($0.key, $0.value, $0.modRevision) } == known
  }

  // MARK: The file

  /// It changes only with the sidecars' own writes, and not with those of the store's other clients.
  package var text: String {
    let lasting = lastingKeys.map { key in marks[key].map { "\($0.revision) \($0.checksum) \($0.progress)" } ?? "none" }
    let id: String = storeID.map { " \(Self.idLabel)\($0)" } ?? ""
    return ([Self.formatLine, "\(writtenRevision) \(epochVersion)\(id)"] + lasting).joined(separator: "\n") + "\n"
  }

  /// Nil unless `text` is an earlier `text`.
  package init?(text: String, layout: StoreLayout) {
    self.init(layout: layout)
    let lines = text.split(separator: "\n")
    guard lines.count == 2 + lastingKeys.count, lines[0] == Self.formatLine else { return nil }
    let numbers = lines.dropFirst().map { line in line.split(separator: " ").compactMap { Int64($0) } }
    guard numbers[0].count == 2 else { return nil }
    revision = numbers[0][0]
    writtenRevision = revision
    epochVersion = numbers[0][1]
    let idWord: Substring? = lines[1].split(separator: " ").first { $0.hasPrefix(Self.idLabel) }
    storeID = idWord.flatMap { UInt32($0.dropFirst(Self.idLabel.count)) }
    for (key, line) in zip(lastingKeys, numbers.dropFirst()) where line.count == 3 {
      marks[key] = Mark(revision: line[0], checksum: UInt32(clamping: line[1]), progress: UInt64(clamping: line[2]))
    }
  }
}

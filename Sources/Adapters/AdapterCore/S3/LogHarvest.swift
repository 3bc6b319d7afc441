import Primitives
import SidecarCore

/// The uses of one cache's objects in some access logs.
package struct LogHarvest: Sendable {
  package struct Use: Hashable, Sendable {
    package var object: Bytes
    package var atMilliseconds: Int64
    package var sizeBytes: Int64
    package var isWrite: Bool
  }

  package private(set) var uses: [Use] = []
  package private(set) var lines = LineTally()
  /// The time of the newest record of the bucket, whatever it says. The log has arrived up to about then.
  package private(set) var newestMilliseconds = Int64.min

  /// Far above a record with the longest key and request.
  private static let maxLineBytes = 1 << 16
  private static let maxShownOperationCharacters = 64

  private let bucket: Bytes
  private let prefix: Bytes
  /// The start of a line whose end is in the next part.
  private var begun: [UInt8] = []

  package init(of place: BucketPlace) { (bucket, prefix) = (Bytes(place.bucket), Bytes(place.prefix)) }

  /// Reads the next part of a log.
  package mutating func read(_ part: [UInt8], of log: StoredObject, in logs: BucketPlace, isLast: Bool) {
    var texts = (begun + part).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    begun = isLast ? [] : Array(texts.removeLast().prefix(Self.maxLineBytes + 1))
    func complain(_ why: String) {
      lines.count(.unreadable, of: Array("s3://\(logs.bucket)/\(log.key): \(why)".utf8)[...])
    }
    for text in texts where text.contains(where: { $0 > UInt8(ascii: " ") }) {
      guard text.count <= Self.maxLineBytes, let record = AccessRecord(text) else {
        complain("not a valid record")
        continue
      }
      // A record cannot be later than its log, whose time is cut to whole seconds, too.
      let time = min(record.atMilliseconds, log.modifiedAtMilliseconds + 1_000)
      if record.bucket == bucket { newestMilliseconds = max(newestMilliseconds, time) }
      let keys = [record.key, record.keyWithSpaces].compactMap { $0?.hasPrefix(prefix) == true ? $0 : nil }
      guard record.bucket == bucket, record.meaning != .nothing, !keys.isEmpty else {
        lines.count(.nothing, of: text)
        continue
      }
      uses += keys.map {
        Use(object: $0, atMilliseconds: time, sizeBytes: record.sizeBytes, isWrite: record.meaning == .write)
      }
      if case .unknown(let operation) = record.meaning {
        complain("the unknown operation \(operation.prefix(Self.maxShownOperationCharacters)) counts as a use")
      } else {
        lines.count(.report(key: record.key, .hit), of: text)
      }
    }
  }

  package mutating func add(_ other: LogHarvest) {
    uses += other.uses
    lines += other.lines
    newestMilliseconds = max(newestMilliseconds, other.newestMilliseconds)
  }

  /// The last use of each object. It is a write if any was one.
  package var lastUses: [Use] {
    let last = Dictionary(uses.lazy.map { ($0.object, $0) }) { one, other in
      var later = one.atMilliseconds > other.atMilliseconds ? one : other
      later.isWrite = one.isWrite || other.isWrite
      if later.sizeBytes == 0 { later.sizeBytes = max(one.sizeBytes, other.sizeBytes) }
      return later
    }
    return last.values.sorted { $0.object < $1.object }
  }
}

import AccessLogs
import Primitives

/// The meaning of a log line for its cache.
package enum LineMeaning: Hashable, Sendable {
  /// An entry was used, written or deleted.
  case report(key: Bytes, EntryRequest)
  /// The same for an entry that belongs to another node's share of the cache.
  case elsewhere(key: Bytes)
  /// The line was parsed but has no effect: a miss, an error, another method, a message of the program.
  case nothing
  /// A request for a path outside of the cache's prefix.
  case outside
  /// Not a line of this format, or a key over the limit. A hit may be lost.
  case unreadable
}

/// How to interpret the log lines of one cache.
package struct HookMapping: Hashable, Sendable {
  package let cache: String
  package let format: AccessLogFormat
  /// The folders that precede the key in log lines, without their final slashes, the longest first. Paths outside of them do
  /// not belong to this cache.
  private let folders: [Bytes]
  /// The part of the cache's keys that this sidecar takes care of; nil: all of them.
  package let share: KeyShare?

  /// A prefix may end with or without a slash: `/cache/` or `/cache`.
  package init(
    cache: String, format: AccessLogFormat = .auto, strippedPrefixes: [Bytes] = ["/"], share: KeyShare? = nil
  ) {
    self.cache = cache
    self.format = format
    self.share = share
    let folders = strippedPrefixes.map { prefix in
      var folder = prefix.array
      while folder.last == UInt8(ascii: "/") { folder.removeLast() }
      return Bytes(folder)
    }
    self.folders = Set(folders).sorted { ($1.count, $0) < ($0.count, $1) }
  }

  /// The prefixes for display.
  package var prefixText: String {
    folders.map { String(decoding: $0.array, as: UTF8.self) + "/" }.joined(separator: " or ")
  }

  /// The length of the longest folder that has the request's path; 0 if there is none.
  func folderBytes(of reading: AccessLogReading?) -> Int {
    guard case .request(let line)? = reading else { return folders.first?.count ?? 0 }
    return folders.first { Self.startOfKey(in: line, below: $0) != nil }?.count ?? 0
  }

  package func meaning(of line: ArraySlice<UInt8>) -> LineMeaning { shared(meaning(of: format.read(line.span))) }

  /// Nil for a line that is not a request for a file. Such a line does not show that the prefix is right.
  package func meaningUnlessRemark(of line: ArraySlice<UInt8>) -> LineMeaning? {
    let reading = format.read(line.span)
    return reading == .remark ? nil : shared(meaning(of: reading))
  }

  /// A line about a copy also tells of a use of its source.
  package func sourceOfCopy(in line: ArraySlice<UInt8>) -> LineMeaning? {
    MinIOLog.sourceOfCopy(line).map { shared(meaning(of: $0)) }
  }

  /// Takes out reports that belong to another share.
  func shared(_ meaning: LineMeaning) -> LineMeaning {
    guard let share, case .report(let key, _) = meaning, !share.owns(key) else { return meaning }
    return .elsewhere(key: key)
  }

  /// The meaning for the whole cache.
  func meaning(of reading: AccessLogReading?) -> LineMeaning {
    guard let reading else { return .unreadable }
    guard case .request(let line) = reading else { return .nothing }
    guard let start = folders.lazy.compactMap({ Self.startOfKey(in: line, below: $0) }).first else { return .outside }
    guard start < line.path.count, let request = Self.request(for: line) else { return .nothing }
    guard line.path.count - start <= Limits.maxCacheKeyBytes else { return .unreadable }
    return .report(key: Bytes(line.path.array[start...]), request)
  }

  /// Nil if the path is outside of the folder.
  private static func startOfKey(in line: AccessLogLine, below folder: Bytes) -> Int? {
    guard line.instanceBytes > 0 else { return startOfKey(in: line.path.array[...], below: folder) }
    // A blob is the same under every instance name, so the name is not part of the key.
    if let start = startOfKey(in: line.path.array[line.instanceBytes...], below: folder) { return start }
    return startOfKey(in: line.path.array[...], below: folder).map { max($0, line.instanceBytes + 1) }
  }

  private static func startOfKey(in path: ArraySlice<UInt8>, below folder: Bytes) -> Int? {
    guard path.starts(with: folder.array) else { return nil }
    let end = path.startIndex + folder.count
    guard end < path.endIndex, path[end] != UInt8(ascii: "/") else { return min(end + 1, path.endIndex) }
    // `/cache-` may be the start of a name, but `/cache` does not match `/cache2`.
    return folder.array.last.map(Self.isPunctuation) == true ? end : nil
  }

  private static func isPunctuation(_ byte: UInt8) -> Bool {
    byte < 0x80 && !byte.isDigit && !(byte & ~0x20).isUpperCaseLetter
  }

  /// An upload registers the entry with its size, a successful read is a hit, a delete evicts.
  private static func request(for line: AccessLogLine) -> EntryRequest? {
    switch line.subject {
    case .blob, .description: break
    // The line of a completed upload does not have the object's size.
    case .upload(hasBegun: true) where line.method == .post && (200..<300).contains(line.status):
      return .register(EntryRegistration())
    case .upload, .annotation: return nil
    }
    // A copy has no body either, so 0 may not be the blob's size.
    let sizeBytes: Int64? = line.sizeBytes.flatMap { (1...Limits.maxEntrySizeBytes).contains($0) ? $0 : nil }
    switch (line.method, line.status) {
    case (.put, 200..<300): return .register(EntryRegistration(sizeBytes: sizeBytes))
    case (.get, 200): return sizeBytes.map { .read(sizeBytes: $0) } ?? .hit
    case (.get, 200..<300), (.get, 304), (.head, 200..<300), (.head, 304): return .hit
    // A server may redirect without looking whether it has the blob.
    case (.get, let status), (.head, let status): return [302, 303, 307, 308].contains(status) ? .renew : nil
    case (.delete, 200), (.delete, 202), (.delete, 204): return .evict
    default: return nil
    }
  }
}

import FolderCore
import Primitives
import TextFormats

/// Where an import gets its registrations from: a folder or a bucket.
package protocol ImportFeed {
  var skipped: SkippedFiles { get }
  /// The exclusions that have left something out.
  var matchedPatterns: Set<String> { get }

  /// Returns the next batch; nil at the end. `now` is in milliseconds since 1970.
  mutating func next(maxFiles: Int, now: Int64) async throws -> ImportBatch?
}

/// Registrations as the body of `POST …/entries`, with their totals.
package struct ImportBatch {
  /// The key of each line, and where the line ends in `body`.
  package private(set) var lines: [(key: Bytes, end: Int)] = []
  /// How long the file of each line has been unused.
  package private(set) var idleMilliseconds: [Int64] = []
  package private(set) var sizesBytes: [Int64] = []
  package private(set) var bytes: Int64 = 0
  /// The last file that was read. After the batch is registered, a later import may begin after this file.
  package var position: [[UInt8]] = []
  private var writer = JSONWriter()

  package init() {}

  package var body: [UInt8] { writer.bytes }
  package var files: Int { lines.count }

  package mutating func add(_ key: Bytes, sizeBytes: Int64, idleMilliseconds idle: Int64) {
    writer.object { writer in
      writer.key(key)
      writer.member("size", sizeBytes)
      writer.member("idle", secondsOfMilliseconds: idle)
    }
    writer.endLine()
    lines.append((key, writer.bytes.count))
    idleMilliseconds.append(idle)
    sizesBytes.append(sizeBytes)
    bytes += sizeBytes
  }
}

/// What an import has not registered.
package struct SkippedFiles {
  /// Files that have no key in the layout, or whose key is too long.
  package private(set) var foreign: (count: Int, first: String?) = (0, nil)
  /// Files of the cache program's own, checkouts, and what the user has excluded.
  package private(set) var leftOut: (count: Int, first: String?) = (0, nil)
  /// The first path that was left out without the user's word, with the reason.
  package private(set) var doubt: String?
  package private(set) var links = 0
  /// Sockets, devices and other file systems.
  package private(set) var others = 0
  package private(set) var unreadable = 0

  package init() {}

  /// Without a protection, the file has no key.
  package mutating func add(_ path: FolderPath, _ protection: Protection?) {
    switch protection {
    case nil: foreign = (foreign.count + 1, foreign.first ?? path.pathText)
    case .notAnEntry: break
    case .symbolicLink: links += 1
    case .specialFile, .mount: others += 1
    case .unreadable: unreadable += 1
    case let protection?:
      leftOut = (leftOut.count + 1, leftOut.first ?? path.pathText)
      guard doubt == nil, protection != .excluded else { return }
      doubt = "\(path.pathText) is left out because \(KeepReason.protected(protection).explanation.text)"
    }
  }
}

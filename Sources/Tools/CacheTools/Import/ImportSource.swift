import CacheToolsCore
import HostSupport
import Primitives
import TextFormats

/// Reads files from a walk, and turns them into batches of registrations.
package struct ImportSource {
  /// The source for the time of a file's last use.
  package enum LastUse: Sendable {
    /// The last read or write, whichever was later.
    case access
    case write
    /// There is no source: all files count as used now.
    case unknown
  }

  package struct Options: Sendable {
    package var layout = JanitorLayout.plain
    package var lastUse = LastUse.access
    package var programFiles = ProgramFiles.standard

    package init() {}
  }

  /// Registrations as the body of `POST …/entries`, with their totals.
  package struct Batch: Sendable {
    package var body: [UInt8] = []
    /// The key of each line, and where the line ends in `body`.
    package var lines: [(key: Bytes, end: Int)] = []
    /// How long the file of each line has been unused.
    package var idleMilliseconds: [Int64] = []
    package var files = 0
    package var bytes: Int64 = 0
    /// The last file that was read. After the batch is registered, a later walk may begin after this file.
    package var position: [[UInt8]] = []
  }

  private let walk: CacheWalk
  private let options: Options
  /// The number of files that have no key in this layout, or whose key is too long.
  package private(set) var foreign = 0
  /// The first such file, for messages.
  package private(set) var firstForeign: String?
  /// The number of files that are not blobs but belong to the cache program, or that the user has excluded.
  package private(set) var leftOut = 0
  package private(set) var firstLeftOut: String?

  package init(walk: CacheWalk, options: Options) {
    self.walk = walk
    self.options = options
  }

  package var passedOver: CacheWalk.PassedOver { walk.passedOver }

  /// Returns the next batch; nil at the end. `now` is in milliseconds since 1970.
  package mutating func next(maxFiles: Int, now: Int64) -> Batch? {
    var batch = Batch()
    var writer = JSONWriter(reserving: maxFiles * 128)
    while batch.files < maxFiles, let file = walk.next() {
      batch.position = file.components
      let key = options.layout.key(of: file.components) { walk.head(of: file, maxBytes: JanitorLayout.headBytes) }
      guard let key else {
        foreign += 1
        if firstForeign == nil { firstForeign = file.path }
        continue
      }
      if options.programFiles.leavesOut(file.components) {
        leftOut += 1
        if firstLeftOut == nil { firstLeftOut = file.path }
        continue
      }
      writer.object { writer in
        writer.key(key)
        writer.member("size", file.sizeBytes)
        writer.member("idle", secondsOfMilliseconds: idle(file, now))
      }
      writer.endLine()
      batch.lines.append((key, writer.bytes.count))
      batch.idleMilliseconds.append(idle(file, now))
      batch.files += 1
      batch.bytes += file.sizeBytes
    }
    batch.body = writer.bytes
    return batch.position.isEmpty ? nil : batch
  }

  /// A time in the future counts as now.
  private func idle(_ file: CacheWalk.File, _ now: Int64) -> Int64 {
    switch options.lastUse {
    case .access: max(0, now - max(file.times.modified, file.times.lastUse(walk.recording) ?? file.times.accessed))
    case .write: max(0, now - file.times.modified)
    case .unknown: 0
    }
  }
}

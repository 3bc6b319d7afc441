import CacheSidecar
import DeliveryCore
import FolderCore
import FolderIO
import Foundation
import HostSupport
import Janitors
import Primitives
import SidecarCore
import Synchronization
import TestSupport

/// A cache in a real directory, for janitors without a connection.
struct JanitorCache {
  let directory = TemporaryDirectory()
  var path: String { directory.path }
  let reports = Reports()
  /// Milliseconds since 1970.
  var now: Int64 { Int64(Date().timeIntervalSince1970 * 1_000) }

  func write(_ name: String, _ text: String = "hello", modified: Int64 = 1_000_000) throws {
    let url = URL(fileURLWithPath: path + "/" + name)
    try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
    try Data(text.utf8).write(to: url)
    try FileManager.default.setAttributes(
      [.modificationDate: Date(timeIntervalSince1970: Double(modified) / 1_000)], ofItemAtPath: url.path)
  }

  func diskBytes(_ name: String) throws -> Int64 {
    Int64(try FolderRoot(path: path).status(Array(name.utf8)).st_blocks) * 512
  }

  func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: path + "/" + name) }
  /// The files in the trash, without the records of folders.
  var trashed: [String] { trash.filter { !$0.hasPrefix("folder-") && !$0.hasPrefix("paths-") } }
  var trash: [String] { (try? FileManager.default.contentsOfDirectory(atPath: path + "/.leasehold-trash")) ?? [] }

  func janitor(
    layout: String = "{key}", grace: Int64 = 60_000, dryRun: Bool = false,
    _ adjust: (inout JanitorProgram) -> Void = { _ in }
  ) throws -> JanitorLoop<Janitor> {
    var options = JanitorProgram(cache: "c", root: path, eventSocketPath: "")
    (options.folder.layout, options.folder.graceMilliseconds, options.folder.isDryRun) = (layout, grace, dryRun)
    adjust(&options)
    let reports = reports
    var store = try Janitor(options, options.openFolder(), report: reports.add)
    try store.beginDeleting()
    var janitor = JanitorLoop(store, options, log: reports.add)
    _ = janitor.take([.hello(.init(node: "n", epoch: 0xab, first: 1, head: 9, acknowledged: 0))])
    return janitor
  }
}

final class Reports: Sendable {
  private let lines = Mutex<[String]>([])
  func add(_ line: String) { lines.withLock { $0.append(line) } }
  var all: String { lines.withLock { $0.joined(separator: "\n") } }
}

extension ReceivedMessage {
  /// Evictions of these keys, numbered from 1.
  static func evictions(
    _ keys: Bytes..., registered: Int64 = 1_000_000, used: Int64 = wallMilliseconds(), isDeletedByCache: Bool = false
  ) -> ReceivedMessage {
    .evict(
      keys.enumerated().map { place, key in
        var event = EvictEvent(
          sequence: UInt64(place + 1), entry: EntryName(cache: "c", key: key), generation: 1, reason: .expired,
          sizeBytes: 5, idleMilliseconds: 0, registeredAtMilliseconds: registered, lastUseMilliseconds: used, attempt: 1
        )
        event.isDeletedByCache = isDeletedByCache
        return event
      })
  }
}

extension JanitorLoop {
  mutating func answers(_ messages: ReceivedMessage..., at now: Int64 = monotonicMilliseconds()) -> String {
    String(decoding: take(messages, at: now), as: UTF8.self)
  }
}

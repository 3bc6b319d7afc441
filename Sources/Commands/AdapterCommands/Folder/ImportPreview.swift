import CommandSupport
import FolderIO
import Glibc
import InsightCore
import Janitors
import LeaseholdEntryCommands
import LeaseholdNodeAccess
import NIOHTTP1
import Primitives
import SidecarCore
import SystemCalls
import TextFormats

/// Reads the pins and entries of each sidecar for an `ImportForecast`, and says what the import would evict.
struct ImportPreview {
  private let owners: ShareOwners
  private var forecasts: [ImportForecast] = []

  /// `root` is nil for a bucket.
  init(_ owners: ShareOwners, of options: CacheOptions, root: String?) async throws {
    self.owners = owners
    let disk = try root.map(Self.disk) ?? [:]
    for owner in owners.owners {
      var rules = CacheRules(policy: owner.policy)
      for pin in try await options.pins(owner.client).compactMap(Pin.init(listed:)) { rules.pins.insert(pin) }
      var forecast = ImportForecast(rules, disk: disk)
      try await options.pages(owner.client, query: "") { page in
        for entry in page.compactMap(EntryNames.Listed.init) {
          forecast.add(
            entry: entry.key, sizeBytes: entry.sizeBytes, idleMilliseconds: entry.idleMilliseconds, isLive: entry.isLive
          )
        }
      }
      forecasts.append(forecast)
    }
  }

  private static func disk(of root: String) throws -> [DiskResource: ImportForecast.Room] {
    guard let space = try FolderRoot(path: root).space else { return [:] }
    return [
      .bytes: (space.freeBytes, space.totalBytes),
      .inodes: (Int64(clamping: space.f_favail), Int64(clamping: space.f_files)),
    ]
  }

  mutating func add(_ batch: ImportBatch) {
    for (index, line) in batch.lines.enumerated() {
      forecasts[owners.place(of: line.key) ?? 0].add(
        file: line.key, sizeBytes: batch.sizesBytes[index], idleMilliseconds: batch.idleMilliseconds[index])
    }
  }

  /// Returns whether anything would go.
  func show() -> Bool {
    var losses = ImportForecast.Losses()
    for forecast in forecasts { forecast.addLosses(to: &losses) }
    Console.complain("\(Self.words(losses.atOnce, "file")) would be evicted at once, as unused for the TTL.")
    if losses.forSpace.entries > 0 {
      Console.complain("The setting `size` would evict up to \(Self.words(losses.forSpace, "entry")) more at once.")
    }
    if losses.soon.entries > 0 {
      let time = Figures.duration(seconds: Double(losses.soonMilliseconds) / 1_000)
      Console.complain("\(Self.words(losses.soon, "file")) more would follow within \(time), unless used.")
    }
    if !losses.isEmpty { Console.complain("To keep them, first use `leasehold pin` or `leasehold set`.") }
    return !losses.isEmpty
  }

  private static func words(_ amount: EntryAmount, _ noun: String) -> String {
    "\(Figures.count(amount.entries, noun)) (\(Figures.bytes(amount.bytes)))"
  }
}

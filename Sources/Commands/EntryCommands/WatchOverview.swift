import DeliveryCore
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import Primitives
import TextFormats

/// The first lines of `doctor` for the user's watches: each disk with what it holds, and each folder and container engine.
struct WatchOverview {
  private struct Disk {
    let id: String
    let place: String
    let freeBytes: Int64
    let totalBytes: Int64
    var floorBytes: Int64?
    var bytes: [DiskAccount.Kind: Int64] = [:]
  }

  private var disks: [Disk] = []
  /// By cache.
  private var diskIDs: [String: String] = [:]
  private var places: [(cache: String, sentence: String)] = []

  /// `account` is the answer of `/v1/caches/{cache}/disk`.
  mutating func add(_ cache: Checkup.Cache, root: String, account: JSONValue) {
    let ttl = DurationText.text(milliseconds: cache.ttlMilliseconds)
    let entries = cache.isCounted ? Figures.count(cache.liveEntries, "entry") : "its entries are being counted"
    let place = root.namesEngine ? "The container engine at \(root)" : root
    places.append((cache.name, "\(place) is watched: \(entries); what is unused for \(ttl) is deleted"))
    guard let facts = account["disk"], let free = facts["free"]?.whole, let total = facts["total"]?.whole else {
      return
    }
    let id = facts["id"]?.plainText ?? ""
    diskIDs[cache.name] = id
    let index = disks.firstIndex { $0.id == id } ?? disks.count
    if index == disks.count {
      disks.append(Disk(id: id, place: root.namesEngine ? "the images" : root, freeBytes: free, totalBytes: total))
    }
    if let floor = facts["floor"]?.whole { disks[index].floorBytes = max(floor, disks[index].floorBytes ?? 0) }
    guard case .array(let parts)? = account["parts"] else { return }
    for part in parts {
      guard let kind = DiskAccount.Kind(rawValue: part["kind"]?.plainText ?? "") else { continue }
      disks[index].bytes[kind, default: 0] += part["size"]?.whole ?? 0
    }
  }

  /// A place with a fault gets no tick.
  func lines(beside findings: [Finding]) -> [String] {
    let faults = findings.filter { $0.mark == .fault }
    let healthy = places.filter { place in !faults.contains { $0.cache == nil || $0.cache == place.cache } }
    return (disks.flatMap(Self.lines(about:)) + healthy.map { "✓ \($0.sentence)" }).map(\.printable)
  }

  /// The notes and faults. Each watch reports the shortage of its disk, and one of these reports is enough.
  func troubles(among findings: [Finding]) -> [Finding] {
    var seen: Set<[String]> = []
    return findings.filter { finding in
      guard finding.mark != .well else { return false }
      let isShortage = finding.topic == .disk || finding.text.contains(LimitWatch.freeSpaceWords)
      guard isShortage, let id = finding.cache.flatMap({ diskIDs[$0] }) else { return true }
      return seen.insert([id, finding.topic.rawValue, finding.mark.rawValue]).inserted
    }
  }

  private static func lines(about disk: Disk) -> [String] {
    let percent = Int(Double(min(disk.freeBytes, disk.totalBytes)) / Double(max(1, disk.totalBytes)) * 100)
    let free = "\(Figures.bytes(disk.freeBytes)) of \(Figures.bytes(disk.totalBytes)) free (\(percent) %)"
    let minimum = disk.floorBytes.map { "; the minimum is \(Figures.bytes($0))" } ?? ""
    let otherBytes = disk.bytes.values.reduce(disk.totalBytes - disk.freeBytes, -)
    let parts =
      disk.bytes.map { (bytes: $0.value, words: words(for: $0.key)) } + [(bytes: otherBytes, words: "other files")]
    let largestFirst = parts.filter { $0.bytes > 0 }.sorted { ($1.bytes, $0.words) < ($0.bytes, $1.words) }
    let list = largestFirst.map { "\(Figures.bytes($0.bytes)) \($0.words)" }.joined(separator: ", ")
    return ["The disk of \(disk.place) has \(free)\(minimum)."] + (list.isEmpty ? [] : ["It holds \(list)."])
  }

  private static func words(for kind: DiskAccount.Kind) -> String {
    switch kind {
    case .buildCache: "build cache"
    case .logs: "logs of containers"
    case .trash: "in the trash"
    case .images, .volumes, .containers, .workspaces, .caches: kind.rawValue
    }
  }
}

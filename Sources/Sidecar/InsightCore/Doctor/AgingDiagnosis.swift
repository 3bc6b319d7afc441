import DeliveryCore
import Primitives
import SidecarCore

/// Whether unused entries really go, and whether the size limits can work.
struct AgingDiagnosis {
  let checkup: Checkup
  let cache: Checkup.Cache

  /// Evictions may wait for a connected subscriber for a TTL, and at least for this long. A janitor answers at once, but other
  /// programs may work in rounds.
  private static let minOwedMilliseconds: (janitor: Int64, other: Int64) = (10_000, 600_000)
  /// Gaps explain an entry that has been unused for so many TTLs, but the operator should know of them.
  private static let manyTTLs: Int64 = 4
  /// A janitor has reported its disk by this time after the sidecar's start.
  static let reportMilliseconds: Int64 = 10_000

  var findings: [Finding] { [outcome, olderTTL, marks ?? keptBlobs ?? growth, floor].compactMap(\.self) }

  private static func words(_ milliseconds: Int64) -> String { Figures.duration(seconds: Double(milliseconds) / 1_000) }

  private static func words(_ amount: EntryAmount) -> String {
    "\(Figures.count(amount.entries)) \(amount.entries == 1 ? "entry" : "entries") (\(Figures.bytes(amount.bytes)))"
  }

  // MARK: Age

  private var outcome: Finding? {
    let awaited = cache.subscribers.filter { $0.isConnected || $0.backlog != .caughtUp }
    let connected = awaited.filter { $0.isConnected && !$0.isTrial }
    let areJanitors = connected.allSatisfy { $0.janitor?.isOfServer == false }
    let least = areJanitors ? Self.minOwedMilliseconds.janitor : Self.minOwedMilliseconds.other
    if let waited = cache.owedMilliseconds, waited > max(cache.ttlMilliseconds, least), !connected.isEmpty,
      connected.count == awaited.count
    {
      return Finding(
        .fault(.lateEviction), cache.name, .aging,
        "an entry that was evicted \(Self.words(waited)) ago is still not deleted",
        remedy:
          """
          see the output of the subscribers; `leasehold ls --subscribers` shows which subscriber has not \
          acknowledged it
          """)
    }
    if cache.survey == nil, cache.liveEntries > 0, checkup.store.problem == nil {
      return Finding(
        .note, cache.name, .aging, "the ages of its entries are still being read", remedy: "ask again in a minute")
    }
    guard let survey = cache.survey, let idle = survey.longestIdleMilliseconds else { return nil }
    let oldest = "the oldest entry was used \(Self.words(idle)) ago"
    if survey.overdue.entries > 0 {
      return Finding(
        .fault(.lateEviction), cache.name, .aging,
        "\(Self.words(survey.overdue)) should have expired long ago; \(oldest)",
        remedy: cache.hasEmitRate
          ? "raise emit-rate in the cache's policy"
          : "see the log of the sidecar that is the evictor to find out what blocks evictions"
      )
    }
    let ttl = max(cache.ttlMilliseconds, survey.longestOlderTTLMilliseconds)
    guard cache.hearing == .hears, cache.missingMilliseconds > Self.manyTTLs * ttl else {
      return Finding(.well, cache.name, .aging, oldest)
    }
    return Finding(
      .note, cache.name, .aging,
      "\(oldest), and reports were missing for \(Self.words(cache.missingMilliseconds)) since",
      remedy:
        """
        entries age only while uses are reported; if the cache is often idle, set `silence` in its policy to a \
        longer time, so that entries keep aging
        """
    )
  }

  private var olderTTL: Finding? {
    // Members that disagree about the TTL have a finding of their own.
    guard let survey = cache.survey, survey.older.entries > 0, cache.disagreements.isEmpty else { return nil }
    let command = "leasehold set ttl=\(DurationText.text(milliseconds: cache.ttlMilliseconds)) --cache \(cache.name)"
    let longest = DurationText.text(milliseconds: survey.longestOlderTTLMilliseconds)
    return Finding(
      .note, cache.name, .aging, "an older TTL of up to \(longest) still applies to \(Self.words(survey.older))",
      remedy: "`\(command)` shows what the present TTL would evict, asks, and applies it")
  }

  // MARK: Size

  private var marks: Finding? {
    // Such a janitor measures the files of its root, and reports a limit that is not kept.
    let isLeftToJanitor = cache.subscribers.contains { $0.janitor?.duty == .janitor }
    guard let high = cache.highBytes, !isLeftToJanitor else { return nil }
    let limit = "the size limit of \(ByteSizeText.shortText(bytes: high)) cannot work"
    if !cache.hasSizes {
      return Finding(
        .fault(.impossibleLimit), cache.name, .size,
        "\(limit): \(Figures.count(cache.unsizedEntries)) of \(Figures.count(cache.liveEntries)) entries have no size",
        remedy: "report sizes with the uses, or run `leasehold import`; size=free=15% needs no sizes")
    }
    guard let pinned = cache.survey?.pinned, pinned.bytes > high else { return nil }
    return Finding(
      .fault(.impossibleLimit), cache.name, .size, "\(limit): pins keep \(Self.words(pinned))",
      remedy: "unpin some entries, or raise the limit")
  }

  private var keptBlobs: Finding? {
    cache.limitTrouble.kept.map { kept in
      Finding(
        .fault(.impossibleLimit), cache.name, .size,
        "a limit on space cannot be kept: the server has kept \(Self.words(kept)) that were evicted, by 409 or `keep`",
        remedy:
          "let the server delete some of these blobs, or raise the limit; it is asked for them again after a pause")
    }
  }

  private var growth: Finding? {
    // A subscriber that is away, or whose calls fail, has a finding of its own.
    let areAllAtWork = cache.subscribers.allSatisfy(\.isAtWork)
    guard let stored = cache.limitTrouble.storedBytes, !cache.subscribers.isEmpty, areAllAtWork else { return nil }
    let slowest = cache.subscribers.max { cache.waitedMilliseconds(for: $0) < cache.waitedMilliseconds(for: $1) }
    return Finding(
      .fault(.lateEviction), cache.name, .size,
      "evictions fall behind the uploads: the store has grown to \(Figures.bytes(stored)), above its hard threshold",
      remedy: cache.hasEmitRate
        ? "raise emit-rate in the cache's policy"
        : "let \(slowest?.name ?? "the subscriber") answer its evictions faster, or slow the uploads down")
  }

  /// What the caches can give that seem to be short of space on the same disk.
  private func evictableBytes(ofOtherCachesOn disk: JanitorReport.Disk) -> Int64 {
    let neighbours = checkup.caches.filter { other in
      guard other.name != cache.name, other.freeSpace != nil else { return false }
      return other.subscribers.contains {
        $0.janitor?.disk?.totalBytes == disk.totalBytes && $0.diskVerdict?.isShort != false
      }
    }
    // The other files may be the blobs of a neighbour.
    guard neighbours.allSatisfy(\.isCounted) else { return disk.totalBytes }
    return neighbours.reduce(0) { $0 &+ $1.liveBytes &- ($1.survey?.pinned.bytes ?? 0) }
  }

  private var floor: Finding? {
    guard let text = cache.freeSpace, let floor = FreeSpaceFloor(text: text) else { return nil }
    let disks = cache.subscribers.compactMap { $0.janitor?.disk }
    if disks.isEmpty {
      // An absent subscriber has a finding of its own, and may be the janitor. So has a callback that cannot measure.
      let areAllAtWork = cache.subscribers.allSatisfy { subscriber in
        let isServerAbsent: Bool = subscriber.callback?.calls?.isAbsence == true
        let isPresent: Bool = subscriber.isConnected && !isServerAbsent
        let cannotMeasure: Bool = subscriber.callback?.disk != nil
        return isPresent && !subscriber.isTrial && !cannotMeasure
      }
      guard !cache.subscribers.isEmpty, areAllAtWork,
        checkup.runningMilliseconds > Self.reportMilliseconds
      else { return nil }
      return Finding(
        .fault(.impossibleLimit), cache.name, .size,
        "size=free=\(floor.shortText) cannot work: no subscriber measures the disk",
        remedy: "\(JanitorDiagnosis.diskReport(of: cache)), or limit the cache by size=high=… instead")
    }
    // Such a janitor names what holds the space itself.
    guard cache.isCounted, cache.hasSizes, let survey = cache.survey, !cache.folders.contains(where: \.accountsForSpace)
    else {
      return nil
    }
    let evictable = cache.liveBytes &- survey.pinned.bytes
    let short = disks.first { disk in
      let lacking = floor.bytes(ofDisk: disk.totalBytes) &- (disk.room(for: .bytes)?.available ?? 0)
      return evictable &+ evictableBytes(ofOtherCachesOn: disk) < lacking
    }
    guard let short, cache.owed == 0 else { return nil }
    let entries = [
      SpaceHolder("pinned entries", bytes: survey.pinned.bytes, remedy: ""),
      SpaceHolder("other entries", bytes: evictable, remedy: ""),
    ]
    let holders = SpaceHolder.list(SpaceHolder.withOtherFiles(entries, on: short))
    return Finding(
      .fault(.impossibleLimit), cache.name, .size,
      "size=free=\(floor.shortText) cannot be kept: evicting the whole cache would not free enough. The space is held by "
        + holders.text,
      remedy:
        """
        other files fill the disk: remove some of those files, run `leasehold import` if they belong to the \
        cache, or ask for less free space
        """
    )
  }
}

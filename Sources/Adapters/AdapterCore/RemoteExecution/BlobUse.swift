import DequeModule
import Primitives
import TextFormats

/// One use of a cache entry, as the sidecar's API takes it.
package struct BlobUse: Hashable, Sendable {
  /// The API call that reports it, in the order in which the calls are made: hits then find what was registered.
  package enum Report: Hashable, Sendable, CaseIterable {
    /// `POST …/entries`: the entry is registered.
    case registration
    /// `POST …/hits`: the entry was there already. Whether an unknown one is registered depends on the cache's policy.
    case hit
    /// `POST …/hits`, with a line for each time. The size follows only if the sidecar did not know the entry.
    case read
    /// `DELETE …/entries/KEY`: the blob was removed.
    case removal
  }

  package var key: Bytes
  /// Nil if the size is not known.
  package var sizeBytes: Int64?
  /// Nil leaves the entry's references as they are.
  package var refs: [Bytes]?
  package var report: Report
  fileprivate var times = 1

  package init(key: Bytes, sizeBytes: Int64?, refs: [Bytes]? = nil, report: Report) {
    self.key = key
    self.sizeBytes = sizeBytes
    self.refs = refs
    self.report = report
  }

  /// Takes over what a later use of the same entry tells.
  fileprivate mutating func merge(_ later: BlobUse) {
    sizeBytes = later.sizeBytes ?? sizeBytes
    refs = later.refs ?? refs
    if report == .read { times = min(times + later.times, BlobUseQueue.Limits().batchUses) }
  }

  /// Appends the line that reports this use. `isPlain` leaves out what the sidecar knows already.
  func appendLine(to body: inout [UInt8], isPlain: Bool, adopts: Bool = false) {
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.key(key)
      guard !isPlain else { return }
      if let sizeBytes { writer.member("size", min(sizeBytes, Primitives.Limits.maxEntrySizeBytes)) }
      if adopts { writer.member("idle", 0) }
      if let refs { writer.member("refs", texts: refs.compactMap(\.text)) }
    }
    writer.endLine()
    body += writer.bytes
  }
}

/// Uses that wait to be reported, each entry once. When the sidecar is away for long, the oldest are given up and counted.
package struct BlobUseQueue: Sendable {
  package struct Limits: Sendable {
    package var waitingUses = 250_000
    /// References count as much as keys.
    package var waitingBytes = 64 << 20
    package var waitingMilliseconds: Int64 = 30 * 60_000
    package var batchUses = 10_000
    package var batchBytes = 4 << 20
    /// For how long a size that was reported is left out.
    package var knownMilliseconds: Int64 = 5 * 60_000

    package init() {}
  }

  /// One request to the API.
  package struct Batch: Sendable {
    package var report: BlobUse.Report
    package var body: [UInt8]
    package var count: Int { uses.count }
    fileprivate var uses: [Waiting]

    /// The entry of a removal, which has one.
    package var key: Bytes { uses[0].use.key }

    /// For `POST …/entries`, if the sidecar did not know some of the blobs that were read. Known entries stay as they
    /// are, except that missing sizes are added.
    package var adoptions: [UInt8] {
      uses.reduce(into: []) { $1.use.appendLine(to: &$0, isPlain: false, adopts: true) }
    }
  }

  fileprivate struct Waiting {
    var use: BlobUse
    var sinceMilliseconds: Int64
  }

  /// A size that the sidecar knows, so that it need not look up the entry at each hit only to find nothing new.
  private struct KnownSize: Hashable {
    var key: Bytes
    var sizeBytes: Int64?

    init(_ use: BlobUse) {
      key = use.key
      sizeBytes = use.sizeBytes
    }
  }

  private struct Line {
    var uses: [Bytes: Waiting] = [:]
    /// The keys in the order in which they came. Some may have left `uses` since.
    var order = Deque<Bytes>()
  }

  private let limits: Limits
  private var lines: [BlobUse.Report: Line] = [:]
  private var waitingBytes = 0
  private var known: RecentMemory<KnownSize>
  /// Uses that were given up.
  package private(set) var lostCount = 0
  package private(set) var reportedCount = 0

  package init(limits: Limits = Limits()) {
    self.limits = limits
    known = RecentMemory(milliseconds: limits.knownMilliseconds)
  }

  package var waitingCount: Int { lines.values.reduce(0) { $0 + $1.uses.count } }

  package mutating func add(_ use: BlobUse, at now: Int64) {
    guard use.key.count <= Primitives.Limits.maxCacheKeyBytes else { return lostCount += 1 }
    insert(Waiting(use: use, sinceMilliseconds: now), isNew: true)
    trim(at: now)
  }

  /// The next request; nil when nothing waits. Its outcome is told by `reported`, `failed` or `refused`.
  package mutating func next(at now: Int64) -> Batch? {
    trim(at: now)
    for report in BlobUse.Report.allCases {
      var (batch, lineCount) = (Batch(report: report, body: [], uses: []), 0)
      while lineCount < (report == .removal ? 1 : limits.batchUses), batch.body.count < limits.batchBytes,
        let waiting = removeFirst(report)
      {
        let isPlain = report == .read || report == .hit && known.contains(KnownSize(waiting.use), at: now)
        for _ in 0..<waiting.use.times { waiting.use.appendLine(to: &batch.body, isPlain: isPlain) }
        lineCount += waiting.use.times
        batch.uses.append(waiting)
      }
      if batch.count > 0 { return batch }
    }
    return nil
  }

  package mutating func reported(_ batch: Batch, at now: Int64) {
    reportedCount += batch.count
    for waiting in batch.uses { known.insert(KnownSize(waiting.use), at: now) }
  }

  /// The sidecar was away: the uses wait again, in front of all others.
  package mutating func failed(_ batch: Batch, at now: Int64) {
    for waiting in batch.uses.reversed() { insert(waiting, isNew: false) }
    trim(at: now)
  }

  /// The sidecar does not take these uses.
  package mutating func refused(_ batch: Batch) { lostCount += batch.count }

  /// Uses of which it is not known how many there were, such as those in a message that was not read.
  package mutating func lose(_ count: Int) { lostCount += count }

  /// Gives up all uses that wait.
  package mutating func dropAll() {
    lostCount += waitingCount
    (lines, waitingBytes) = ([:], 0)
  }

  // MARK: The waiting uses

  private mutating func insert(_ waiting: Waiting, isNew: Bool) {
    let key = waiting.use.key
    // A removal replaces the uses before it, and a later use replaces the removal: the blob was stored again.
    for other in BlobUse.Report.allCases
    where (other == .removal) != (waiting.use.report == .removal) && lines[other]?.uses[key] != nil {
      if isNew { remove(key, other) } else { return }
    }
    var line = lines.removeValue(forKey: waiting.use.report) ?? Line()
    defer { lines[waiting.use.report] = line }
    if var present = line.uses[key] {
      waitingBytes -= present.bytes
      if isNew {
        present.use.merge(waiting.use)
      } else {
        var former = waiting.use
        former.merge(present.use)
        present = Waiting(use: former, sinceMilliseconds: waiting.sinceMilliseconds)
      }
      waitingBytes += present.bytes
      line.uses[key] = present
      return
    }
    line.uses[key] = waiting
    waitingBytes += waiting.bytes
    if isNew { line.order.append(key) } else { line.order.prepend(key) }
  }

  private mutating func oldest(_ report: BlobUse.Report) -> Waiting? {
    while let key = lines[report]?.order.first {
      if let waiting = lines[report]?.uses[key] { return waiting }
      lines[report]?.order.removeFirst()
    }
    return nil
  }

  private mutating func removeFirst(_ report: BlobUse.Report) -> Waiting? {
    oldest(report).flatMap { remove($0.use.key, report) }
  }

  @discardableResult
  private mutating func remove(_ key: Bytes, _ report: BlobUse.Report) -> Waiting? {
    let waiting = lines[report]?.uses.removeValue(forKey: key)
    waitingBytes -= waiting?.bytes ?? 0
    return waiting
  }

  /// Gives up the oldest uses beyond the limits. Hits go first: the others tell more.
  private mutating func trim(at now: Int64) {
    for report in [BlobUse.Report.hit, .read, .registration, .removal] {
      while let oldest = oldest(report),
        waitingCount > limits.waitingUses || waitingBytes > limits.waitingBytes
          || now - oldest.sinceMilliseconds > limits.waitingMilliseconds
      {
        remove(oldest.use.key, report)
        lostCount += 1
      }
    }
  }
}

extension BlobUseQueue.Waiting {
  fileprivate var bytes: Int { use.key.count + (use.refs ?? []).reduce(0) { $0 + $1.count } }
}

import Keyspace
import Primitives

/// Lets watches that lag read history.
///
/// Each round copies the keyspace (a few words, because copies share their storage), releases the lock and reads pages.
/// All watches of ranges share one page, which starts at the position of the last of them; the others join when the
/// page reaches their position. Each key that watches of single keys want has a page of its own. So a thousand lagging
/// watches cost one walk over the log instead of a thousand, and no writer waits for it. Watches whose clients have no
/// room are skipped and keep their position in history.
extension WatchHub {
  private static let pageEvents = 1_000
  private static let pageBytes = 256 * 1024
  /// Versions to examine in one round, however few of them are wanted.
  private static let pageScanned = 20_000

  func catchUp() {
    isCatchUpScheduled = false
    guard let applied, !behind.isEmpty else { return }
    let groups = behind.allGroups.filter { $0.members.contains { $0.session.hasRoom } }
    guard !groups.isEmpty else { return pollForRoom() }
    let keyspace = applied.withLock { contents in
      inbox.listen()
      return contents.machine.keyspace
    }
    let ranges = groups.filter { !$0.isSingleKey }
    if !ranges.isEmpty { _ = readPage(for: ranges, of: keyspace) }
    readKeys(groups.filter(\.isSingleKey), of: keyspace)
    finishRound()
  }

  /// Schedules another round if a watch still lags and its client has room.
  private func finishRound() {
    let groups = behind.allGroups
    if groups.contains(where: { $0.members.contains { $0.session.hasRoom } }) { scheduleCatchUp() }
    if !behind.isEmpty, groups.contains(where: { $0.members.contains { !$0.session.hasRoom } }) { pollForRoom() }
    answerProgress()
  }

  /// Reads one page for each key until the round has read enough events. The next round continues after the last key.
  private func readKeys(_ groups: [WatchGroup], of keyspace: Keyspace) {
    let start = catchUpTurn
    var eventsLeft = Self.pageEvents
    for place in 0..<groups.count where eventsLeft > 0 {
      eventsLeft -= 1 + readPage(for: [groups[(start + place) % groups.count]], of: keyspace)
      catchUpTurn = (start + place + 1) % groups.count
    }
  }

  /// Reads one page from the position of the last watch in these groups. Returns the number of events.
  private func readPage(for groups: [WatchGroup], of keyspace: Keyspace) -> Int {
    endCompacted(groups, keyspace)
    let ready = groups.flatMap { $0.members.filter { $0.session.hasRoom } }
    guard let start = ready.map(\.next).min() else { return 0 }
    let wantsPrevious = ready.contains(where: \.request.wantsPrevious)
    let page: (events: [KeyspaceEvent], next: Int64)
    do throws(KeyspaceError) {
      page = try keyspace.history(
        from: start, in: Self.hull(of: groups.map(\.key.range)), wantsPrevious: wantsPrevious, limit: Self.pageEvents,
        maxBytes: Self.pageBytes, allowsCompactRevision: true, maxScanned: Self.pageScanned)
    } catch {
      // Watches whose revision is compacted have been ended above.
      preconditionFailure("history from \(start) cannot be read: \(error)")
    }
    tell(page.events.withPreviousOfEarlierRevisions(), of: groups, from: start, to: page.next, keyspace.revision)
    for watch in ready where !watch.isOver && watch.next > keyspace.revision {
      catchesUp(watch, at: keyspace.revision)
    }
    return page.events.count
  }

  /// Sends the events to watches whose position is in `start..<end` and moves them to `end`. A watch without room keeps
  /// its position.
  private func tell(
    _ events: [KeyspaceEvent], of groups: [WatchGroup], from start: Int64, to end: Int64, _ revision: Int64
  ) {
    pageNumber += 1
    for group in groups { group.readPage = pageNumber }
    if groups.count == 1 {
      if let wanted = behind.select(events, for: groups[0], revision: revision) {
        tell(groups[0], wanted, from: start, to: end)
      }
    } else {
      behind.match(events[...], revision: revision) { group, wanted in
        // Skip other groups: the page may cover only a part of their range.
        if group.readPage == pageNumber { tell(group, wanted, from: start, to: end) }
      }
    }
    for group in groups where group.page != pageNumber {
      // The page contains no events for them.
      for watch in group.members where watch.next >= start && watch.next < end { watch.next = end }
    }
  }

  private func tell(_ group: WatchGroup, _ events: WatchedEvents, from start: Int64, to end: Int64) {
    group.page = pageNumber
    var told = 0
    for watch in group.members where !watch.isOver && watch.next >= start && watch.next < end {
      if let own = events.from(watch.next) {
        guard watch.session.hasRoom else {
          watch.session.awaitRoom()
          continue
        }
        watch.session.tell(watch, own)
        told += own.events.count
      }
      watch.next = end
    }
    counters.told(told)
  }

  private func endCompacted(_ groups: [WatchGroup], _ keyspace: Keyspace) {
    let compactRevision = keyspace.compactRevision
    let ended = groups.flatMap { $0.members.filter { $0.next < compactRevision && $0.session.hasRoom } }
    for watch in ended where !watch.isOver {
      watch.session.end(watch, compactRevision: compactRevision, revision: keyspace.revision)
    }
  }

  /// The smallest range that contains all of the ranges.
  private static func hull(of ranges: [KeyRange]) -> KeyRange {
    guard ranges.count > 1 else { return ranges[0] }
    let bounds = ranges.map(\.bounds)
    let start = bounds.map(\.start).min()!
    var end = Bytes()
    for bound in bounds {
      guard let own = bound.end else { return .from(start) }
      end = max(end, own)
    }
    return .halfOpen(start: start, end: end)
  }
}

extension KeyRange {
  /// `end` is nil if the range has no end.
  fileprivate var bounds: (start: Bytes, end: Bytes?) {
    switch self {
    case .single(let key): (key, key.successor)
    case .halfOpen(let start, let end): (start, end)
    case .from(let start): (start, nil)
    }
  }
}

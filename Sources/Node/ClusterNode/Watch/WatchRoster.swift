import Keyspace
import Primitives

/// One watch. The watch and its session refer to each other until one of them ends. Bound to its event loop.
final class HubWatch {
  let request: WatchRequest
  let session: NodeWatchSession
  /// The first revision that the watch still has to receive. It is kept current only while the watch is behind.
  /// Afterwards it is the revision at which the watch was up to date.
  var next: Int64
  var isBehind: Bool

  // Position in its roster.
  fileprivate(set) var group: WatchGroup?
  fileprivate var slot = 0

  /// The watch has ended. A sink may end any watch during a call, so check this after each one.
  var isOver: Bool { group == nil }

  init(_ request: WatchRequest, session: NodeWatchSession, next: Int64, isBehind: Bool) {
    self.request = request
    self.session = session
    self.next = next
    self.isBehind = isBehind
  }
}

/// Watches that want the same events: they are matched once and receive the same object.
final class WatchGroup {
  struct Key: Hashable {
    var range: KeyRange
    var filtersPuts: Bool
    var filtersDeletes: Bool
    var filter: ObjectIdentifier?

    init(_ request: WatchRequest) {
      range = request.range
      filtersPuts = request.filtersPuts
      filtersDeletes = request.filtersDeletes
      filter = request.filter.map { ObjectIdentifier($0) }
    }
  }

  let key: Key
  let id: Int
  private let filter: WatchFilter?
  fileprivate(set) var members: [HubWatch] = []
  /// Indices of the events that the group wants.
  fileprivate(set) var wanted: [Int] = []
  /// Number of the last page of history that was read for this group, and of the last one that contained events for it.
  var readPage = 0
  var page = 0

  fileprivate init(_ request: WatchRequest, id: Int) {
    key = Key(request)
    filter = request.filter
    self.id = id
  }

  var isSingleKey: Bool {
    if case .single = key.range { true } else { false }
  }

  fileprivate func wants(_ event: KeyspaceEvent, isNew: Bool) -> Bool {
    switch event.kind {
    case .put: if key.filtersPuts { return false }
    case .delete: if key.filtersDeletes { return false }
    }
    return filter?.wants(event, isNew) ?? true
  }
}

/// Watches grouped by the events that they want, and indexed by key. The cost of adding, removing and matching does not
/// depend on the number of watches in a group. Bound to one event loop.
final class WatchRoster {
  private let readsHistory: Bool
  private var index = WatchIndex()
  /// The groups of the last key's ranges: most keys follow their neighbours.
  private var lastRanges: RangeMatch?
  private var groups: [WatchGroup.Key: WatchGroup] = [:]
  private var groupsByID: [WatchGroup?] = []
  private var freeIDs: [Int] = []
  private var touched: [WatchGroup] = []
  private(set) var count = 0

  /// - Parameter readsHistory: whether these watches are told of events from history.
  init(readsHistory: Bool) { self.readsHistory = readsHistory }

  var isEmpty: Bool { count == 0 }
  var allGroups: Dictionary<WatchGroup.Key, WatchGroup>.Values { groups.values }

  func add(_ watch: HubWatch) {
    let group = group(for: watch.request)
    watch.group = group
    watch.slot = group.members.count
    group.members.append(watch)
    count += 1
  }

  func remove(_ watch: HubWatch) {
    guard let group = watch.group else { return }
    let last = group.members.removeLast()
    if last !== watch {
      group.members[watch.slot] = last
      last.slot = watch.slot
    }
    watch.group = nil
    count -= 1
    if group.members.isEmpty { forget(group) }
  }

  private func group(for request: WatchRequest) -> WatchGroup {
    if let group = groups[WatchGroup.Key(request)] { return group }
    let id = freeIDs.popLast() ?? groupsByID.count
    let group = WatchGroup(request, id: id)
    if id == groupsByID.count { groupsByID.append(group) } else { groupsByID[id] = group }
    groups[group.key] = group
    index.register(UInt64(id), request.range)
    lastRanges = nil
    return group
  }

  private func forget(_ group: WatchGroup) {
    groups[group.key] = nil
    groupsByID[group.id] = nil
    freeIDs.append(group.id)
    index.unregister(UInt64(group.id))
    lastRanges = nil
  }

  /// Calls `body` with each group that wants some of the events, and with those events. `body` may end watches. It may
  /// also add watches, which start after these events.
  func match(_ events: ArraySlice<KeyspaceEvent>, revision: Int64, _ body: (WatchGroup, WatchedEvents) -> Void) {
    guard !events.isEmpty, count > 0 else { return }
    assign(events)
    // Groups that want all of the events share one object, even if their ranges differ.
    var whole: WatchedEvents?
    for group in touched {
      let told: WatchedEvents
      if group.wanted.count == events.count {
        told = whole ?? WatchedEvents(Array(events), revision: revision)
        whole = told
      } else {
        told = WatchedEvents(group.wanted.map { events[$0] }, revision: revision)
      }
      group.wanted.removeAll(keepingCapacity: true)
      body(group, told)
    }
    touched.removeAll(keepingCapacity: true)
  }

  /// Notes for each group which of the events it wants.
  private func assign(_ events: ArraySlice<KeyspaceEvent>) {
    // Read the properties once: each access copies them.
    let (index, groups) = (index, groupsByID)
    var ranges = lastRanges ?? RangeMatch()
    func offer(_ place: Int, to id: UInt64) {
      guard let group = groups[Int(id)], group.wants(events[place], isNew: !readsHistory) else { return }
      if group.wanted.isEmpty { touched.append(group) }
      group.wanted.append(place)
    }
    for place in events.indices {
      if !ranges.holds(for: events[place].record.key) { ranges = index.matchRanges(events[place].record.key) }
      for id in ranges.watchers { offer(place, to: id) }
      for id in index.watchers(ofKey: events[place].record.key) { offer(place, to: id) }
    }
    lastRanges = ranges
  }

  /// Returns the events that one group wants; nil if there are none.
  func select(_ events: [KeyspaceEvent], for group: WatchGroup, revision: Int64) -> WatchedEvents? {
    let wanted = events.filter { group.wants($0, isNew: !readsHistory) }
    return wanted.isEmpty ? nil : WatchedEvents(wanted, revision: revision)
  }
}

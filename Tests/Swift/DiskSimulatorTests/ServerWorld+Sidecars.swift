import DeliveryCore
import Primitives
import SidecarCore

/// What `LimitKeeper` does. Each server has one subscriber for each cache, as with callbacks.
extension ServerWorld {
  struct Sidecar {
    var book = DiskBook()
    var evictions = DiskEvictions()
    /// It does nothing, and its servers count as connected.
    var isHung = false
  }

  private static let absenceSeconds = 5
  private static let names = (0..<4).map { server in (0..<2).map { "s\(server)-c\($0)" } }

  var isStalled: Bool {
    sidecars.contains { $0.book.measurements(of: "c0").contains { $0.measurement.report.disk?.isStalled == true } }
  }

  var isDefeatedByKeptBlobs: Bool {
    let lacking = Self.floorBytes - freeBytes[0]
    let kept = news.kept.amount(at: now)
    return lacking > 0
      && LimitTrouble.isDiskDefeated(by: kept, pinned: EntryAmount(), sizes[0].totals, lackingBytes: lacking)
  }

  func restartSidecar() {
    sidecars[0] = Sidecar()
    news = LimitNews()
    for cache in sizes.indices {
      sizes[cache].found = EntryAmount()
      sizes[cache].rescued = EntryAmount()
    }
  }

  func take(_ given: JanitorReport, of cache: Int, from place: Int) {
    var report = given
    report.cache = rules[cache].policy.name
    var facts = DiskBook.CacheFacts()
    facts.server = Self.names[place][0]
    facts.isShort = report.disk?.isShort(under: rules[cache].policy) == true
    for (blob, _) in servers[place].owed where blob.cache == cache { facts.postponed += amount(of: blob) }
    let sidecar = servers[place].sidecar
    // A new connection must not renew the budget.
    if second % 100 == 0 { sidecars[sidecar].book.forget(Self.names[place][cache]) }
    sidecars[sidecar].book.take(report, from: Self.names[place][cache], workedThrough: sequence, cache: facts, at: now)
  }

  private func isAway(_ place: Int) -> Bool {
    servers[place].stopSecond.map { second - $0 >= Self.absenceSeconds } ?? false
  }

  /// What a `SubscriberMark` tells.
  private func isShort(_ place: Int, in cache: Int, elsewhereThan sidecar: Int) -> Bool {
    guard servers[place].sidecar != sidecar else { return false }
    let shortCaches = sidecars[servers[place].sidecar].book.shortCaches(at: now)
    return shortCaches[Self.names[place][cache]]?.contains(rules[cache].policy.name) == true
  }

  func look(at sidecar: Int) {
    news.kept.isUrgent = freeBytes[0] < Self.floorBytes / 2
    for resource in DiskResource.allCases {
      guard let floor = resource.floor(of: rules[0].policy) else { continue }
      var floors: [String: FreeSpaceFloor] = [:]
      var sizesByName: [String: DiskBook.CacheSize] = [:]
      for (cache, var size) in sizes.enumerated() {
        for place in servers.indices where !isAway(place) && !isShort(place, in: cache, elsewhereThan: sidecar) {
          size.subscribers.insert(Self.names[place][cache])
        }
        if engineCount > 0 { size.subscribers.insert("engine") }
        floors[rules[cache].policy.name] = floor
        sizesByName[rules[cache].policy.name] = size
      }
      for shortage in sidecars[sidecar].book.shortages(floors, of: resource, sizes: sizesByName, at: now) {
        evict(for: shortage, at: sidecar)
      }
    }
    for place in servers.indices where isAway(place) && servers[place].lastReport != nil { spare(place, at: sidecar) }
  }

  private func spare(_ place: Int, at sidecar: Int) {
    guard let first = servers[place].owed.first?.sequence else { return }
    let passed = sidecars[sidecar].evictions.waiting(for: Self.names[place][0], at: SubscriberCursor(floor: first - 1))
    servers[place].spared += servers[place].owed.filter { passed.contains($0.sequence) }.map(\.blob)
    servers[place].owed.removeAll { passed.contains($0.sequence) }
  }

  private func evict(for shortage: DiskShortage, at sidecar: Int) {
    let first = sequence + 1
    var taken: [String: EntryAmount] = [:]
    for victim in takeVictims(for: shortage) {
      let referrer = cascadePercent > 0 && draw(1...100) <= cascadePercent ? live.popFirst() : nil
      for blob in [victim, referrer].compactMap(\.self) {
        sequence += 1
        taken[rules[blob.cache].policy.name, default: EntryAmount()] += amount(of: blob)
        if blob.isKept || rescueCount > 0 { cancel(blob) } else { deliver(blob) }
      }
    }
    sidecars[sidecar].book.note(taken, for: shortage, through: sequence)
    guard sequence >= first else { return }
    roundSeconds.append(second)
    sidecars[sidecar].evictions.forgetOld(at: now)
    sidecars[sidecar].evictions.add(SequenceSet([first...sequence]), forDiskOf: shortage.servers, at: now)
  }

  private func takeVictims(for shortage: DiskShortage) -> [Blob] {
    for place in hot.indices { hot[place].usedSecond = second }
    var selection = SpaceSelection(
      shortage, rules: Dictionary(uniqueKeysWithValues: rules.map { ($0.policy.name, $0) }))
    // The blobs are in the order of use, so the later ones cannot be chosen.
    var offered = EntryAmount()
    for blob in [live, hot].joined() where !blob.isNeeded && !news.kept.isPaused(blob.key, at: now) {
      guard shortage.neededBytes[rules[blob.cache].policy.name] != nil else { continue }
      let isRecent = Int64(second - blob.usedSecond + 1) * 1_000 <= FreeSpaceFloor.sparedMilliseconds
      let needed = (isRecent ? shortage.hardMarkBytes : shortage.neededBytes).values.max() ?? 0
      guard (shortage.countsEntries ? offered.entries : offered.bytes) < needed else { break }
      // Blobs of one second keep their order.
      let idle = Int64(second - blob.usedSecond) * 1_000 + max(0, 999 - offered.entries)
      let entry = AgedEntry(key: blob.key, record: record(of: blob), remainingMilliseconds: 1, idleMilliseconds: idle)
      selection.add(entry, of: rules[blob.cache].policy.name)
      offered += amount(of: blob)
    }
    let keys = selection.plan().victims.map(\.key)
    news.kept.noteAsked(keys, at: now)
    return keys.compactMap { Self.remove($0, from: &live) ?? Self.remove($0, from: &hot) }
  }

  private static func remove(_ key: Bytes, from blobs: inout ArraySlice<Blob>) -> Blob? {
    guard let place = blobs.firstIndex(where: { $0.key == key }) else { return nil }
    for earlier in (blobs.startIndex..<place).reversed() { blobs.swapAt(earlier, earlier + 1) }
    return blobs.removeFirst()
  }

  private func cancel(_ victim: Blob) {
    var before = record(of: victim)
    before.state = .evicting(sequence: sequence, reason: .size)
    var blob = victim
    blob.usedSecond = second
    blob.generation += 1
    live.append(blob)
    news.note(blob.key, before: before, after: record(of: blob), at: now)
    sizes[blob.cache].rescued += amount(of: blob)
    if !blob.isKept { rescueCount -= 1 }
  }

  private func deliver(_ blob: Blob) {
    evicted.append(blob)
    sizes[blob.cache].totals.add(record(of: blob), -1)
    for place in servers.indices { servers[place].owed.append((blob, sequence)) }
  }
}

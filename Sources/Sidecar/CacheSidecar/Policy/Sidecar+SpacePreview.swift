import DeliveryCore
import HostSupport
import InsightCore
import Primitives
import SidecarCore

extension Sidecar {
  /// What the limits on space in this policy would take at once, by the plan that keeps them. Nothing if they are the
  /// present ones. With several roots it is too much, because each of them has the whole size limit.
  package func previewLimits(of policy: CachePolicy, in cache: SidecarCache) async throws(SidecarStoreError)
    -> EntryAmount
  {
    var rules = cache.rules
    let present = exchange(&rules.policy, with: policy)
    var selections: [(selection: SpaceSelection, countsInodes: Bool)] = []
    if let marks = policy.ownSize, marks != present.ownSize {
      let bytes = cache.janitor?.countedBytes ?? totals(of: cache).totals.liveBytes
      selections.append((SpaceSelection(expectedBytes: bytes, marks: marks, rules: rules, usage: cache.usage), false))
    }
    for resource in DiskResource.allCases where resource.floor(of: policy) != resource.floor(of: present) {
      guard let shortage = await largestShortage(of: resource, under: policy, in: cache) else { continue }
      let selection = SpaceSelection(shortage, rules: [cache.name: rules], usages: [cache.name: cache.usage])
      selections.append((selection, resource == .inodes))
    }
    guard !selections.isEmpty else { return EntryAmount() }
    var all = EntryAmount()
    try await context.walkByUse(cache, isPatient: true) { entry in
      all.add(entry.record)
      for place in selections.indices { selections[place].selection.add(entry, of: cache.name) }
    }
    var largest = EntryAmount()
    for place in selections.indices {
      let victims = selections[place].selection.plan().victims
      guard victims.count > largest.entries else { continue }
      // A plan for inodes does not know the sizes of its entries.
      let byMeanSize = all.bytes / max(1, all.entries) * Int64(victims.count)
      let bytes = selections[place].countsInodes ? byMeanSize : ByteSum(of: victims.lazy.map(\.sizeBytes)).bytes
      largest = EntryAmount(entries: Int64(victims.count), bytes: bytes)
    }
    return largest
  }

  private func largestShortage(of resource: DiskResource, under policy: CachePolicy, in cache: SidecarCache) async
    -> DiskShortage?
  {
    guard let floor = resource.floor(of: policy) else { return nil }
    // Without a limit, the janitor's last report may be several seconds old.
    let present = resource == .bytes ? await cache.janitor?.account()?.disk : nil
    let measured = janitors.disks.withLock { $0.measurements(of: policy.name) }
    // A book of its own, in which this sidecar is the one that has to free the space.
    var book = DiskBook()
    for (subscriber, measurement) in measured where !measurement.report.isOfWrongDisk {
      var report = measurement.report
      report.duty = .sidecar
      report.fits = true
      report.isOfServer = false
      if let present, report.disk?.id == present.id { report.disk?.freeBytes = present.freeBytes }
      book.take(report, from: subscriber, workedThrough: measurement.workedThrough, at: 0)
    }
    let shares = policy.share.map { [policy.name: $0] } ?? [:]
    let shortages = book.shortages([policy.name: floor], of: resource, shares: shares, at: 0)
    return shortages.max { $0.neededBytes[policy.name] ?? 0 < $1.neededBytes[policy.name] ?? 0 }
  }
}

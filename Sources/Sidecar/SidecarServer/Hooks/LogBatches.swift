import CacheSidecar
import InsightCore
import Primitives
import SidecarCore

/// Turns the lines of one cache's log into batches, which must be carried out in their order.
struct LogBatches {
  private(set) var batches: [HookBatch] = []
  var tally = LineTally()
  private(set) var lookups = Lookups()
  private let mapping: HookMapping
  private let sidecar: any HookTarget

  init(_ mapping: HookMapping, sidecar: any HookTarget) { (self.mapping, self.sidecar) = (mapping, sidecar) }

  /// Without a meaning, the line is not counted.
  mutating func add(_ meaning: LineMeaning?, of line: ArraySlice<UInt8>) {
    if case .report(let key, let request)? = mapping.sourceOfCopy(in: line) { add(key, request) }
    guard let meaning else { return }
    tally.count(meaning, of: line)
    if Lookups.isMiss(line, meaning, mapping) { lookups.misses += 1 }
    guard case .report(let key, let request) = meaning, !sidecar.ownReads.claims(mapping.cache, key, request)
    else { return }
    if Lookups.isHit(request) { lookups.hits += 1 }
    add(key, request)
  }

  private mutating func add(_ key: Bytes, _ request: EntryRequest) {
    if !batches.isEmpty, batches[batches.count - 1].add(key, request) { return }
    var batch = HookBatch()
    guard batch.add(key, request) else { preconditionFailure("an empty batch takes any line") }
    batches.append(batch)
  }
}

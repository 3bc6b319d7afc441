import CacheSidecar
import Primitives
import SidecarCore

/// Turns the lines of one cache's log into batches, which must be carried out in their order.
struct LogBatches {
  private(set) var batches: [HookBatch] = []
  var tally = LineTally()
  private let cache: String
  private let sidecar: Sidecar

  init(cache: String, sidecar: Sidecar) { (self.cache, self.sidecar) = (cache, sidecar) }

  mutating func add(_ meaning: LineMeaning, of line: ArraySlice<UInt8>) {
    tally.count(meaning, of: line)
    guard case .report(let key, let request) = meaning, !sidecar.actions.ownReads.claims(cache, key, request) else {
      return
    }
    if !batches.isEmpty, batches[batches.count - 1].add(key, request) { return }
    var batch = HookBatch()
    guard batch.add(key, request) else { preconditionFailure("an empty batch takes any line") }
    batches.append(batch)
  }
}

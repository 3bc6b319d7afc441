import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// Makes entries single records while the sidecars work, as after an upgrade of the last member.
final class SidecarForm {
  private static let pageCount: Int64 = 3
  private static let pauseMicroseconds: Int64 = 300_000

  private unowned let sidecar: SimulatedSidecar

  init(_ sidecar: SimulatedSidecar) { self.sidecar = sidecar }

  private var store: SimulatedStore { sidecar.store }
  private var layout: StoreLayout { SimulatedSidecar.layout }

  func maintain() {
    if sidecar.member.life!.machine.entryForm == .single {
      convert(.prefix(layout.allMarkers))
    } else if sidecar.world.now >= sidecar.world.singlesFrom {
      begin()
    } else {
      pause()
    }
  }

  private func pause() {
    sidecar.after(microseconds: Self.pauseMicroseconds) { [unowned self] in maintain() }
  }

  private func begin() {
    let format = PutRequest(layout.format, StoreLayout.singlesVersion)
    store.propose([
      .lastingKeys(below: layout.allRecords), .transaction(TransactionRequest(success: [.put(format)])),
    ]) { [unowned self] _ in pause() }
  }

  /// Converts the pairs page by page, and starts again later. Nothing depends on the success of one change.
  private func convert(_ range: KeyRange) {
    store.range(RangeQuery(range, limit: Self.pageCount)) { [unowned self] result in
      guard case .success(let page) = result, !page.records.isEmpty else { return pause() }
      let names = page.records.map { layout.entry(of: $0.key)! }
      store.get(names.map { layout.record($0) }) { [unowned self] result in
        guard case .success(let records) = result else { return pause() }
        let changes = zip(records, page.records).compactMap { record, marker in
          record.flatMap { PairConversion(record: $0, marker: marker) }.map {
            Command.guarded($0.comparisons, [], $0.operations, revokes: [])
          }
        }
        store.commit(changes) { [unowned self] _ in
          guard page.more, let last = page.records.last, case .halfOpen(_, let end) = range else { return pause() }
          convert(.halfOpen(start: last.key.successor, end: end))
        }
      }
    }
  }
}

extension World {
  /// A third of the worlds has only pairs, a third only single records, and a third changes while it runs.
  static func singlesFrom(_ seed: UInt64, _ mistake: SidecarMistake?) -> Int64 {
    // A scan finds nothing but pairs whose end the watch has missed.
    if mistake == .neverScans { return .max }
    // The worlds with sidecars have even seeds.
    switch seed / 2 % 3 {
    case 0: return .max
    case 1: return 0
    default: return Int64(seed / 6 % 18 + 1) * 1_000 * millisecond
    }
  }
}

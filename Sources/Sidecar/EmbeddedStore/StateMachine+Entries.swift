import Keyspace
import Primitives
import SidecarCore
import StateMachine

extension StateMachine {
  /// The form in which new entries are stored.
  package func form(of layout: StoreLayout) -> EntryForm { isLasting(layout.allRecords) ? .single : .pair }

  /// `keys` are those of the records, in the order of `names`.
  package func locate(
    _ names: ArraySlice<EntryName>, keys: ArraySlice<Bytes>, _ layout: StoreLayout
  ) -> LocatedEntries {
    LocatedEntries(names, keys: keys, in: keyspace, layout, form: form(of: layout))
  }

  /// Notes which of these entries are due now. They may have changed since they were read. A lease that has ended
  /// meanwhile counts as over: its record has another revision, and every change of an entry compares that.
  package func noteDue(_ entries: inout [RawEntry]) {
    // Read the properties once: each access copies them.
    let (leases, clock) = (leases, clock)
    var prefetched = 0
    for place in entries.indices {
      if place == prefetched { prefetched = leases.prefetch(place..<entries.count) { entries[$0].lease } }
      guard entries[place].lease != 0 else { continue }
      let deadline = leases.deadline(of: entries[place].lease)
      entries[place].isDue = deadline.map { $0 < clock } ?? true
      entries[place].deadlineMilliseconds = deadline?.milliseconds
    }
  }
}

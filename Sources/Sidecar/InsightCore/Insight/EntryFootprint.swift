import SidecarCore

/// Where a live entry stands in time: its deadline in milliseconds on the process's monotonic clock, and its size. The
/// deadline is nil if another sidecar has changed the entry.
package struct EntryFootprint: Hashable, Sendable {
  package var deadline: Int64?
  package var size: CompactSize

  package init(deadline: Int64?, size: CompactSize) {
    self.deadline = deadline
    self.size = size
  }
}

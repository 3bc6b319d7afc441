import AccessLogs
import SidecarCore

/// Reads that a cache's access log tells of: those that found their entry, and those that were answered with 404.
package struct Lookups: Hashable, Sendable {
  package var hits: Int64
  package var misses: Int64

  package init(hits: Int64 = 0, misses: Int64 = 0) {
    self.hits = hits
    self.misses = misses
  }

  package static func += (left: inout Lookups, right: Lookups) {
    left.hits &+= right.hits
    left.misses &+= right.misses
  }

  package static func isHit(_ request: EntryRequest) -> Bool {
    switch request {
    case .hit, .read: true
    case .renew, .register, .touch, .evict: false
    }
  }

  /// `meaning` is what `mapping` has made of the line. A sidecar with a share of the cache counts only the hits of its
  /// share, so it counts no misses.
  package static func isMiss(_ line: ArraySlice<UInt8>, _ meaning: LineMeaning, _ mapping: HookMapping) -> Bool {
    guard case .nothing = meaning, mapping.share == nil, mayBeMiss(line) else { return false }
    guard case .request(let request)? = mapping.format.read(line.span), request.status == 404 else { return false }
    return (request.method == .get || request.method == .head)
      && (request.subject == .blob || request.subject == .description)
  }

  /// Adds the misses in a syslog datagram to the counts of their caches.
  package static func countMisses(
    in datagram: ArraySlice<UInt8>, _ router: HookRouter, _ mappings: [HookMapping],
    into counts: inout [String: Lookups]
  ) {
    guard mayBeMiss(datagram) else { return }
    for line in SyslogDatagram(datagram) {
      guard case .cache(let cache, let meaning) = router.destination(of: line),
        let mapping = mappings.first(where: { $0.cache == cache }), isMiss(line.message, meaning, mapping)
      else { continue }
      counts[cache, default: Lookups()].misses += 1
    }
  }

  /// Whether the text contains `404`. This spares most lines a second parse.
  private static func mayBeMiss(_ text: ArraySlice<UInt8>) -> Bool {
    var last: UInt32 = 0
    for byte in text {
      last = (last << 8 | UInt32(byte)) & 0xff_ffff
      if last == 0x34_3034 { return true }
    }
    return false
  }
}

import SidecarCore
import TextFormats

/// Says whether a cache's TTL and size limit fit its use, and what other settings would change.
package struct Advice: Hashable, Sendable {
  package enum Verdict: String, Hashable, Sendable {
    case longer
    case shorter
    case right
    /// The size limit or a full disk costs rebuilds. A longer TTL would not help.
    case size
    /// Too little has been observed.
    case unknown
  }

  /// What the observed uses would have come to under one setting.
  package struct Option: Hashable, Sendable {
    package var ttlMilliseconds: Int64
    /// The high mark of the size limit; nil without one.
    package var limitBytes: Int64?
    /// Misses in the measured time. Each costs a rebuild or a download.
    package var misses: Int64
    /// Hits in the whole observed time.
    package var hits: Int64
    package var mean: EntryAmount
    package var peak: EntryAmount

    /// The change as a share of the other option's misses.
    package func missesChange(from other: Option) -> Double {
      Double(misses - other.misses) / Double(max(1, other.misses))
    }
  }

  package var verdict: Verdict
  package var text: String
  /// The present settings; nil if nothing can be said.
  package var present: Option?
  /// All TTLs that can be judged, the present one included, in ascending order.
  package var options: [Option] = []
  /// Size limits under the present TTL, in ascending order.
  package var sizes: [Option] = []
  /// A size limit that costs hardly any rebuilds.
  package var enoughBytes: Int64?
  /// Misses and mean sizes are those from this time on.
  package var measuredFrom: Int64?

  package func encode(into writer: inout JSONWriter) {
    writer.member("text", text)
    writer.member("verdict", verdict.rawValue)
    if let limitBytes = present?.limitBytes { writer.member("size", limitBytes) }
    if let enoughBytes { writer.member("enough_size", enoughBytes) }
    if let measuredFrom { writer.member("measured_since", timestamp: measuredFrom) }
    writer.array("options") { writer in
      for option in options { encode(option, into: &writer) }
    }
    writer.array("sizes") { writer in
      for option in sizes { encode(option, into: &writer) }
    }
  }

  private func encode(_ option: Option, into writer: inout JSONWriter) {
    let present = present ?? option
    let hitsChange = Double(option.hits - present.hits) / Double(max(1, present.hits))
    writer.object { writer in
      writer.member("ttl", secondsOfMilliseconds: option.ttlMilliseconds)
      if let limitBytes = option.limitBytes { writer.member("size", limitBytes) }
      writer.member("misses", option.misses)
      writer.member("misses_change", thousandths: Int64(nearest: option.missesChange(from: present) * 1_000))
      writer.member("hits", option.hits)
      writer.member("hits_change", thousandths: Int64(nearest: hitsChange * 1_000))
      writer.member("bytes", option.mean.bytes)
      writer.member("bytes_change", option.mean.bytes - present.mean.bytes)
      writer.member("peak_bytes", option.peak.bytes)
      writer.member("entries", option.mean.entries)
      writer.member("entries_change", option.mean.entries - present.mean.entries)
      writer.member("peak_entries", option.peak.entries)
    }
  }
}

extension Int64 {
  /// Sizes are the word of clients, so a figure may be of any magnitude. Two of these can be added.
  init(nearest value: Double) { self.init(Swift.min(Swift.max(value, -1e18), 1e18).rounded()) }
}

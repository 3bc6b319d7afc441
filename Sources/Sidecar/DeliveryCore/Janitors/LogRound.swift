import Primitives
import SidecarCore

/// What a janitor tells the sidecar after each look at a store's access log.
package struct LogRound: Hashable, Sendable {
  /// Where the log is.
  package var source: String
  /// The records since the last round.
  package var lines: LineTally
  /// Why uses may be missing; empty if none are.
  package var reason = ""
  package var remedy = ""

  package init(source: String, lines: LineTally) { (self.source, self.lines) = (source, lines) }

  package var fault: HearingFault? { reason.isEmpty ? nil : .reader(reason: reason, remedy: remedy) }

  func encode(into writer: inout ByteWriter) {
    for count in [lines.reports, lines.elsewhere, lines.idle, lines.unreadable] { writer.writeVarint(count) }
    for text in [source, reason, remedy, lines.latestKey ?? "", lines.unreadableExample ?? ""] {
      writer.writeText(text)
    }
  }

  init(from reader: inout ByteReader) throws(DecodingFailure) {
    var counts: [UInt64] = []
    // The bound leaves room for sums.
    for _ in 0..<4 { counts.append(min(try reader.readVarint(), UInt64(UInt32.max))) }
    (source, reason, remedy) = (try reader.readText(), try reader.readText(), try reader.readText())
    let (key, example) = (try reader.readText(), try reader.readText())
    lines = LineTally(
      reports: counts[0], elsewhere: counts[1], idle: counts[2], outside: 0, unreadable: counts[3],
      latestKey: key.isEmpty ? nil : key, outsideExample: nil, unreadableExample: example.isEmpty ? nil : example)
  }
}

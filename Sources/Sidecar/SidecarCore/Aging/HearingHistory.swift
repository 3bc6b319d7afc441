import Primitives

/// The times in which a cache was not heard, and those in which the store's clock stood still. It is the value of
/// `StoreLayout.hearingHistory`, and all sidecars add to it. Adding the same again changes nothing.
package struct HearingHistory: Hashable, Sendable {
  /// A stretch of the store's time.
  package struct Span: Hashable, Sendable {
    package var from: Int64
    package var until: Int64
    /// Real time that has passed in it besides, while the store's clock stood still.
    package var stoppedMilliseconds: Int64

    package init(from: Int64, until: Int64, stoppedMilliseconds: Int64 = 0) {
      self.from = min(from, until)
      self.until = until
      self.stoppedMilliseconds = stoppedMilliseconds
    }

    var realMilliseconds: Int64 { until - from + stoppedMilliseconds }
  }

  /// The longest list. Beyond it, the spans that matter least are joined with their successors.
  package static let maxSpans = 512
  /// Shorter stops are within the precision of the clocks.
  private static let minStopMilliseconds: Int64 = 50

  /// The times in which uses may have gone unreported, in order. They do not overlap.
  package private(set) var gaps: [Span] = []
  /// The stops of the store's clock, in order. They turn its times into dates. A stop counts as if it happened at its
  /// `until`.
  package private(set) var stops: [Span] = []

  package init() {}

  package var isEmpty: Bool { gaps.isEmpty && stops.isEmpty }

  package mutating func add(gap: Span) {
    guard gap.realMilliseconds > 0 else { return }
    let first = gaps.firstIndex { $0.until >= gap.from } ?? gaps.count
    let end = gaps[first...].firstIndex { $0.from > gap.until } ?? gaps.count
    let joined = gaps[first..<end].reduce(gap) { joined, known in
      Span(
        from: min(joined.from, known.from), until: max(joined.until, known.until),
        stoppedMilliseconds: max(joined.stoppedMilliseconds, known.stoppedMilliseconds))
    }
    gaps.replaceSubrange(first..<end, with: [joined])
    Self.shorten(&gaps)
  }

  /// Other sidecars may have noticed the same stop. Only the part that they have not noted is added.
  package mutating func add(stop: Span) {
    let rest = stop.stoppedMilliseconds - stoppedMilliseconds(after: stop.from - 1)
    guard rest >= Self.minStopMilliseconds else { return }
    let place = stops.firstIndex { $0.until > stop.until } ?? stops.count
    stops.insert(Span(from: stop.from, until: stop.until, stoppedMilliseconds: rest), at: place)
    Self.shorten(&stops)
  }

  package mutating func add(_ other: HearingHistory) {
    for gap in other.gaps { add(gap: gap) }
    for stop in other.stops { add(stop: stop) }
  }

  /// For how long the store's clock has stood still since it showed this time.
  package func stoppedMilliseconds(after time: Int64) -> Int64 {
    var total: Int64 = 0
    for stop in stops.reversed() {
      if stop.until <= time { break }
      total += stop.stoppedMilliseconds
    }
    return total
  }

  /// Moves the span that is shortest for its age up to its successor. No time is lost, and entries that were used between
  /// the two stay a little longer.
  private static func shorten(_ spans: inout [Span]) {
    guard spans.count > maxSpans, let newest = spans.last?.until else { return }
    func weight(_ place: Int) -> Double {
      Double(spans[place].realMilliseconds) / Double(newest - spans[place].until + 1)
    }
    guard let place = spans.indices.dropLast().min(by: { weight($0) < weight($1) }) else { return }
    let moved = spans.remove(at: place)
    spans[place].from -= moved.until - moved.from
    spans[place].stoppedMilliseconds += moved.stoppedMilliseconds
  }
}

// The value: version u8 · gaps: count, spans · stops: count, spans. A span: from · length · stopped, all signed.
extension HearingHistory {
  private static let formatVersion: UInt8 = 1
  /// Leaves room for sums of all spans.
  private static let maxMilliseconds: Int64 = 1 << 50

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 16 * (gaps.count + stops.count + 1))
    writer.writeByte(Self.formatVersion)
    for spans in [gaps, stops] {
      writer.writeCount(spans.count)
      for span in spans {
        writer.writeSigned(span.from)
        writer.writeSigned(span.until - span.from)
        writer.writeSigned(span.stoppedMilliseconds)
      }
    }
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.formatVersion else { throw .unknownVersion(UInt64(version)) }
    gaps = try Self.readSpans(&reader)
    stops = try Self.readSpans(&reader)
    try reader.finish()
  }

  private static func readSpans(_ reader: inout ByteReader) throws(DecodingFailure) -> [Span] {
    var spans: [Span] = []
    for _ in 0..<(try reader.readCount(minimumSize: 3)) {
      let offset = reader.offset
      let (from, length, stopped) = (try reader.readSigned(), try reader.readSigned(), try reader.readSigned())
      guard spans.count < maxSpans, from.magnitude < maxMilliseconds, (0..<maxMilliseconds).contains(length),
        (0..<maxMilliseconds).contains(stopped), from + length >= spans.last?.until ?? .min
      else { throw .malformed(offset: offset, "a time out of bounds or out of order") }
      spans.append(Span(from: from, until: from + length, stoppedMilliseconds: stopped))
    }
    return spans
  }
}

/// How a cache has been heard up to a moment.
package struct HeardTime: Hashable, Sendable {
  package var history: HearingHistory
  /// The beginning of a gap that has not ended yet; nil while the cache is heard.
  package var missingSinceMilliseconds: Int64?

  package init(_ history: HearingHistory = HearingHistory(), missingSinceMilliseconds: Int64? = nil) {
    self.history = history
    self.missingSinceMilliseconds = missingSinceMilliseconds
  }
}

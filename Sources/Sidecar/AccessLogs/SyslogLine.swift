/// A line received by syslog: `<PRI>Mmm dd hh:mm:ss [HOST ]TAG[PID]: MESSAGE` (RFC 3164, as nginx, HAProxy and
/// logger(1) write it), `<PRI>1 TIME HOST APP PID ID [DATA] MESSAGE` (RFC 5424), or a bare message.
package struct SyslogLine: Hashable, Sendable {
  /// `nginx`, `haproxy`, or the value of `tag=`, without `[PID]`. Empty for a bare message.
  package var tag: ArraySlice<UInt8>
  package var message: ArraySlice<UInt8>

  package init(_ line: ArraySlice<UInt8>) {
    let header = SyslogHeader(line.span)
    func part(_ range: Range<Int>) -> ArraySlice<UInt8> {
      line[line.startIndex + range.lowerBound..<line.startIndex + range.upperBound]
    }
    tag = part(header.tag)
    message = part(header.end..<line.count)
  }
}

/// The lines of a datagram. A line without its own header gets the tag of the one before.
package struct SyslogDatagram: Sequence, IteratorProtocol {
  private var rest: ArraySlice<UInt8>
  private var tag: ArraySlice<UInt8> = []

  package init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

  package mutating func next() -> SyslogLine? {
    while !rest.isEmpty {
      let end = rest.firstIndex { $0 == UInt8(ascii: "\n") || $0 == 0 } ?? rest.endIndex
      var text = rest[rest.startIndex..<end]
      rest = rest[Swift.min(end + 1, rest.endIndex)...]
      if text.last == UInt8(ascii: "\r") { text = text.dropLast() }
      if text.isEmpty { continue }
      var line = SyslogLine(text)
      if line.tag.isEmpty { line.tag = tag }
      tag = line.tag
      return line
    }
    return nil
  }
}

/// The header before a message, as positions in the line.
private struct SyslogHeader {
  var tag = 0..<0
  /// Start of the message.
  var end = 0

  package init(_ line: Span<UInt8>) {
    if line.count > 0, line[0] == UInt8(ascii: "<") {
      var close = 1
      while close < line.count, line[close].isDigit { close += 1 }
      guard close > 1, close < line.count, line[close] == UInt8(ascii: ">") else { return }
      end = close + 1
      if line.hasText("1 ", at: end), readStructured(line) { return }
    }
    readTraditional(line)
  }

  /// Reads an RFC 5424 header, from the version on.
  private mutating func readStructured(_ line: Span<UInt8>) -> Bool {
    var place = end + 1
    _ = line.word(&place)
    _ = line.word(&place)
    let name = line.word(&place)
    _ = line.word(&place)
    guard !line.word(&place).isEmpty, place + 1 < line.count else { return false }
    place += 1
    if line[place] == UInt8(ascii: "-") {
      place += 1
    } else {
      guard line[place] == UInt8(ascii: "[") else { return false }
      while place < line.count, line[place] == UInt8(ascii: "[") { place = Self.endOfElement(line, from: place) }
    }
    end = Swift.min(place + 1, line.count)
    // A byte-order mark announces a message in UTF-8.
    if line.hasText("\u{feff}", at: end) { end += 3 }
    if !line.isText("-", name) { tag = name }
    return true
  }

  /// The position after the bracket that closes `[id name="value" …]`.
  private static func endOfElement(_ line: Span<UInt8>, from start: Int) -> Int {
    var place = start + 1
    while place < line.count, line[place] != UInt8(ascii: "]") {
      if line[place] == UInt8(ascii: "\"") { place = line.endOfQuoted(from: place + 1) }
      place += 1
    }
    return Swift.min(place + 1, line.count)
  }

  /// Reads an RFC 3164 header after `<PRI>`. The time may be missing or in ISO 8601, and the message may follow it
  /// directly.
  private mutating func readTraditional(_ line: Span<UInt8>) {
    var place = end
    var hasTime = false
    if place + 15 < line.count, line[place + 3] == UInt8(ascii: " "), line[place + 9] == UInt8(ascii: ":"),
      line[place + 12] == UInt8(ascii: ":"), line[place + 15] == UInt8(ascii: " ")
    {
      place += 16
      hasTime = true
    } else if place + 10 < line.count, line[place].isDigit, line[place + 4] == UInt8(ascii: "-"),
      line[place + 10] == UInt8(ascii: "T")
    {
      _ = line.word(&place)
      place = Swift.min(place + 1, line.count)
      hasTime = true
    }
    guard hasTime || end > 0 else { return }
    end = place
    // A host name may precede the tag.
    for _ in 0..<(hasTime ? 2 : 1) {
      let word = line.word(&place)
      guard let last = word.last else { return }
      guard line[last] == UInt8(ascii: ":") else { continue }
      var endOfTag = word.lowerBound
      while line[endOfTag] != UInt8(ascii: "["), endOfTag < last { endOfTag += 1 }
      tag = word.lowerBound..<endOfTag
      end = Swift.min(place + 1, line.count)
      return
    }
  }
}

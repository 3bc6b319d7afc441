import Primitives
import TextFormats

/// Counts the lines that a hook has read for a cache, by meaning.
package struct LineTally: Hashable, Sendable {
  /// Uses, uploads and deletions.
  package private(set) var reports: UInt64 = 0
  /// The same for entries that belong to other shares of the cache.
  package private(set) var elsewhere: UInt64 = 0
  /// Lines that were parsed but have no effect.
  package private(set) var idle: UInt64 = 0
  package private(set) var outside: UInt64 = 0
  package private(set) var unreadable: UInt64 = 0
  /// Recent lines, shortened, that show what is wrong with a prefix or a format.
  package private(set) var outsideExample: String?
  package private(set) var unreadableExample: String?

  private var latestReport: Bytes?

  private static let maxExampleBytes = 300

  package init() {}

  package init(
    reports: UInt64, elsewhere: UInt64 = 0, idle: UInt64, outside: UInt64, unreadable: UInt64, latestKey: String?,
    outsideExample: String?, unreadableExample: String?
  ) {
    self.reports = reports
    self.elsewhere = elsewhere
    self.idle = idle
    self.outside = outside
    self.unreadable = unreadable
    self.outsideExample = outsideExample
    self.unreadableExample = unreadableExample
    latestReport = latestKey.map { Bytes($0) }
  }

  package var total: UInt64 { heard + idle + outside + unreadable }
  /// All reports of the cache's use, whichever share they belong to. They show that the hook works.
  package var heard: UInt64 { reports + elsewhere }

  /// Key of the latest report, also of one for another share.
  package var latestKey: String? { latestReport.map { $0.text ?? "base64:" + Base64.text(of: $0) } }

  package mutating func count(_ meaning: LineMeaning, of line: ArraySlice<UInt8>) {
    switch meaning {
    case .report(let key, _):
      reports += 1
      latestReport = key
    case .elsewhere(let key):
      elsewhere += 1
      latestReport = key
    case .nothing: idle += 1
    case .outside:
      outside += 1
      if outsideExample == nil { outsideExample = Self.example(line) }
    case .unreadable:
      unreadable += 1
      if unreadableExample == nil { unreadableExample = Self.example(line) }
    }
  }

  /// Counts lines that were too long to be read.
  package mutating func countTooLong(_ count: UInt64) { unreadable += count }

  package static func += (total: inout LineTally, news: LineTally) {
    total.reports += news.reports
    total.elsewhere += news.elsewhere
    total.idle += news.idle
    total.outside += news.outside
    total.unreadable += news.unreadable
    total.latestReport = news.latestReport ?? total.latestReport
    total.outsideExample = news.outsideExample ?? total.outsideExample
    total.unreadableExample = news.unreadableExample ?? total.unreadableExample
  }

  private static func example(_ line: ArraySlice<UInt8>) -> String {
    let text = String(decoding: line.prefix(maxExampleBytes), as: UTF8.self)
    return line.count > maxExampleBytes ? text + "…" : text
  }
}

import AccessLogs
import Primitives

/// Everything that a syslog socket has received since it was last emptied.
package struct SyslogHarvest: Sendable {
  /// Reports in the order of their lines.
  package private(set) var reports: [(cache: String, key: Bytes, request: EntryRequest)] = []
  /// By cache name. Lines that belong to no cache are under an empty name.
  package private(set) var tallies: [String: LineTally] = [:]
  /// Reports that were lost because their tag names no cache: the last line for each tag.
  package private(set) var unclaimed: [String: String] = [:]

  private static let maxTags = 16

  package init() {}

  package mutating func take(_ datagram: ArraySlice<UInt8>, _ router: HookRouter) {
    for line in SyslogDatagram(datagram) {
      switch router.destination(of: line) {
      case .cache(let cache, let meaning):
        tallies[cache, default: LineTally()].count(meaning, of: line.message)
        if case .report(let key, let request) = meaning { reports.append((cache, key, request)) }
      case .nobody(.report): claimNothing(line)
      case .nobody(let meaning): tallies["", default: LineTally()].count(meaning, of: line.message)
      }
    }
  }

  /// Counts a datagram that was too long. Its cache is unknown.
  package mutating func countTooLong() { tallies["", default: LineTally()].countTooLong(1) }

  private mutating func claimNothing(_ line: SyslogLine) {
    let tag = String(decoding: line.tag, as: UTF8.self)
    // The example includes the tag, because the tag is the problem.
    let example = line.tag.isEmpty ? line.message : line.tag + ": ".utf8 + line.message
    tallies["", default: LineTally()].count(.unreadable, of: example)
    guard unclaimed[tag] != nil || unclaimed.count < Self.maxTags else { return }
    unclaimed[tag] = String(decoding: line.message, as: UTF8.self)
  }
}

/// Decides when to repeat a warning: at once, then every hour while its cause lasts.
package struct Reminders: Sendable {
  private static let intervalMilliseconds: Int64 = 3_600_000
  private static let maxSubjects = 1_000

  private var last: [String: Int64] = [:]

  package init() {}

  package mutating func isDue(_ subject: String, at now: Int64) -> Bool {
    if let time = last[subject], now - time < Self.intervalMilliseconds { return false }
    if last.count >= Self.maxSubjects { last = last.filter { now - $0.value < Self.intervalMilliseconds } }
    guard last.count < Self.maxSubjects else { return false }
    last[subject] = now
    return true
  }
}

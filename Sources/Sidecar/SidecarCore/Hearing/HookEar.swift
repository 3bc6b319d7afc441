import Primitives

/// Why one hook fails to report a cache's use to the sidecar.
package enum HearingFault: Hashable, Sendable {
  /// The log file cannot be opened or read.
  case log(LogFault)
  /// Most lines are not in the expected format.
  case unreadableLines(example: String)
  /// Lines can be parsed, but no request was ever below the cache's prefix.
  case outsidePrefix(prefix: String, example: String)
  /// Reports arrive faster than the store accepts them.
  case lostReports
  /// A log has had unread lines for long.
  case behind
  /// The kernel cannot report all uses in a folder.
  case folder(reason: String, remedy: String)
  /// A janitor cannot report all uses from a store's access log.
  case reader(reason: String, remedy: String)

  /// The problem with a log file.
  package enum LogFault: Hashable, Sendable {
    case missing
    case notPermitted
    case notAFile
    case failed(String)
  }

  /// The kind of fault without its example, which changes from line to line.
  package var kind: String {
    switch self {
    case .log(let fault): "log: \(fault)"
    case .unreadableLines: "unreadable lines"
    case .outsidePrefix: "outside the prefix"
    case .lostReports: "lost reports"
    case .behind: "behind"
    case .folder(let reason, _): "folder: \(reason)"
    case .reader(_, let remedy): "reader: \(remedy)"
    }
  }

  package var reason: String {
    switch self {
    case .log(.missing): "the file does not exist"
    case .log(.notPermitted): "permission denied"
    case .log(.notAFile): "not a regular file"
    case .log(.failed(let reason)): reason
    case .unreadableLines(let example): "most lines are not of the format that is expected, such as: \(example)"
    case .outsidePrefix(let prefix, let example): "no request lies below \(prefix); the last was: \(example)"
    case .lostReports: "reports are lost because the store does not accept them fast enough"
    case .behind: "its newest lines have not been read for more than a minute"
    case .folder(let reason, _), .reader(let reason, _): reason
    }
  }

  /// `cache` is the cache's name if there are several, because their settings may differ.
  package func remedy(for cache: String? = nil) -> String {
    let owner = cache.map { "\($0)=" } ?? ""
    switch self {
    case .log(.missing): return "check the path in --sidecar-tail, and that the server writes its log there"
    case .log(.notPermitted):
      return "let the sidecar's user read the log and its folder; on Debian nginx's logs belong to the group adm"
    case .log(.notAFile): return "follow a regular file, or send the log to --sidecar-syslog"
    case .log(.failed): return "check the file system that holds the log"
    case .unreadableLines(let example): return LineAdvice.format(of: example, owner)
    case .outsidePrefix(let prefix, let example): return LineAdvice.prefix(of: example, insteadOf: prefix, owner)
    case .lostReports, .behind: return "check the store's disk and load"
    case .folder(_, let remedy), .reader(_, let remedy): return remedy
    }
  }
}

/// One hook's state for one cache, judged by its most recent lines.
package struct HookEar: Hashable, Sendable {
  package enum Kind: String, Hashable, Sendable {
    case log, socket, folder
  }

  /// With fewer lines, the hook is not judged yet.
  static let minLines: UInt64 = 3
  /// When more lines than this are counted, all counts are halved, so that recent lines weigh more.
  static let memoryLines: UInt64 = 256
  /// After a loss, reports count as complete again when this much time has passed without another one.
  static let lossMemoryMilliseconds: Int64 = 10_000

  /// A log that takes longer to catch up counts as faulty.
  static let maxBehindMilliseconds: Int64 = 60_000

  package let prefix: String
  package let kind: Kind
  /// All lines since the start.
  package private(set) var total = LineTally()
  /// Whether a line that concerns the cache has arrived under these settings.
  package private(set) var hasHeard: Bool
  /// When the last report arrived.
  package private(set) var heardAtMilliseconds: Int64?
  /// Since when a log has had lines that waited for the sidecar; nil after it was read to its end.
  package private(set) var behindSinceMilliseconds: Int64?
  /// Whether the hook also delivers the reports from times in which the sidecar took none. A socket never does.
  package private(set) var hasEverything = false
  private var readable: UInt64 = 0
  private var unreadable: UInt64 = 0
  /// The fault of the log or the folder.
  private var sourceFault: HearingFault?
  private var lossesUntilMilliseconds = Int64.min
  /// The janitor that reads the log must have reported again by then.
  private var readerDueMilliseconds = Int64.max

  /// `hasHeard`: an earlier process has already received lines under the same settings.
  package init(prefix: String, kind: Kind = .log, hasHeard: Bool = false) {
    self.prefix = prefix
    self.kind = kind
    // Only lines can prove that the settings of a log or a socket are right.
    self.hasHeard = hasHeard || kind == .folder
  }

  package mutating func note(_ lines: LineTally, at now: Int64) {
    total += lines
    if lines.heard > 0 { heardAtMilliseconds = now }
    hasHeard = hasHeard || lines.heard + lines.idle > 0
    readable += lines.heard + lines.idle + lines.outside
    unreadable += lines.unreadable
    while readable + unreadable > Self.memoryLines {
      readable /= 2
      unreadable /= 2
    }
  }

  package mutating func noteLog(_ fault: HearingFault.LogFault?) { sourceFault = fault.map { .log($0) } }

  package mutating func noteFolder(_ fault: HearingFault?) { sourceFault = fault }

  package mutating func noteReader(_ lines: LineTally, _ fault: HearingFault?, lateMilliseconds: Int64, at now: Int64) {
    note(lines, at: now)
    sourceFault = fault
    readerDueMilliseconds = now + max(lateMilliseconds, Self.maxBehindMilliseconds)
  }

  package mutating func noteLog(isBehind: Bool, at now: Int64) {
    behindSinceMilliseconds = isBehind ? behindSinceMilliseconds ?? now : nil
  }

  package mutating func noteLog(hasEverything: Bool) { self.hasEverything = hasEverything }

  package mutating func noteLoss(at now: Int64) { lossesUntilMilliseconds = now + Self.lossMemoryMilliseconds }

  package func hasLosses(at now: Int64) -> Bool { now < lossesUntilMilliseconds }

  /// Nil while the hook works.
  package func fault(at now: Int64) -> HearingFault? {
    if now > readerDueMilliseconds {
      return .reader(
        reason: "no janitor reads this log any longer",
        remedy: "start the janitor with --access-log again; if the log is no longer needed, restart the sidecar")
    }
    if let sourceFault { return sourceFault }
    if unreadable >= Self.minLines, unreadable > readable {
      return .unreadableLines(example: total.unreadableExample ?? "a line that is too long")
    }
    // Once the hook has reported this cache, other traffic in the same log is not a fault.
    if !hasHeard, total.outside >= Self.minLines {
      return .outsidePrefix(prefix: prefix, example: total.outsideExample ?? "")
    }
    if kind == .log, let since = behindSinceMilliseconds, now - since > Self.maxBehindMilliseconds { return .behind }
    guard hasLosses(at: now) else { return nil }
    guard kind == .folder else { return .lostReports }
    return .folder(
      reason: "the kernel's queue of events has overflowed",
      remedy: """
        the missed uses are recovered from the files' times; if it happens often, raise \
        fs.inotify.max_queued_events with sysctl
        """)
  }
}

import CacheSidecar
import CommandSupport
import Glibc
import Janitors
import LeaseholdEntryCommands
import Primitives
import SidecarCore

/// Shows the progress of an import: a bar on a terminal, otherwise a line every few seconds, and a summary at the end.
final class ImportProgress {
  private static let lineInterval = Duration.seconds(5)
  private static let barInterval = Duration.milliseconds(100)
  private static let barWidth = 30

  /// The number of files, if they were counted.
  var total: Int?
  private let isJSON: Bool
  private let isTerminal = isatty(STDOUT_FILENO) == 1
  private var begun = ContinuousClock.now
  private var shownAt = ContinuousClock.now
  private(set) var files = 0
  private var bytes: Int64 = 0
  private var registered = 0
  private var known = 0
  private var evicting = 0
  /// New entries that have been unused for their TTL. Where a batch has known ones too, they may be fewer.
  private var due = 0
  private var hasBar = false

  init(isJSON: Bool) { self.isJSON = isJSON }

  /// Counting needs an extra walk, so it is only done for the bar.
  var wantsTotal: Bool { isTerminal && !isJSON }

  /// The time of a question does not count.
  func begin() { begun = .now }

  func add(_ answer: ImportAnswer, _ batch: ImportBatch, old: Int) {
    due += min(old, answer.registered)
    registered += answer.registered
    known += answer.known
    evicting += answer.evicting
    count(batch)
  }

  /// Prints the registrations that a dry run would send.
  func show(_ batch: ImportBatch) {
    print(String(decoding: batch.body, as: UTF8.self), terminator: "")
    files += batch.files
    bytes += batch.bytes
  }

  private func count(_ batch: ImportBatch) {
    files += batch.files
    bytes += batch.bytes
    let now = ContinuousClock.now
    guard !isJSON, now - shownAt >= (isTerminal ? Self.barInterval : Self.lineInterval) else { return }
    shownAt = now
    if isTerminal { drawBar() } else { line("\(Figures.count(Int64(files), "file")), \(Figures.bytes(bytes))") }
  }

  private var seconds: Double { (ContinuousClock.now - begun) / .seconds(1) }

  private func drawBar() {
    let rate = Double(files) / max(seconds, 0.001)
    var text = "\(Figures.count(Int64(files), "file")), \(Figures.bytes(bytes)), \(Figures.rate(rate))/s"
    if let total, total > 0 {
      let share = min(1, Double(files) / Double(total))
      let full = Int(share * Double(Self.barWidth))
      let bar = String(repeating: "█", count: full) + String(repeating: "░", count: Self.barWidth - full)
      let left = Figures.duration(seconds: Double(total - files) / max(rate, 1))
      text = "\(bar) \(Int(share * 100)) %  \(text), \(left) left"
    }
    print("\r\u{1b}[K\(text)", terminator: "")
    Console.flush()
    hasBar = true
  }

  /// Prints a message about the import.
  func note(_ text: String) {
    if !isJSON { line(text) }
  }

  /// Prints a message about a file on standard error.
  func complain(_ text: String) {
    clearBar()
    Console.complain("leasehold import: \(text.printable)")
  }

  private func line(_ text: String) {
    clearBar()
    print(text)
    Console.flush()
  }

  private func clearBar() {
    if hasBar { print("\r\u{1b}[K", terminator: "") }
    hasBar = false
  }

  func finish(_ passed: SkippedFiles, isInterrupted: Bool, isDryRun: Bool) {
    if isJSON, !isDryRun {
      line(
        "{\"files\":\(files),\"bytes\":\(bytes),\"registered\":\(registered),\"known\":\(known),\"evicting\":\(evicting),"
          + "\"foreign\":\(passed.foreign.count),\"left_out\":\(passed.leftOut.count),\"links\":\(passed.links),\"others\":\(passed.others),"
          + "\"due\":\(due),\"unreadable\":\(passed.unreadable),\"complete\":\(!isInterrupted)}")
      return
    }
    var parts = [
      isDryRun
        ? "would register up to \(Figures.count(Int64(files), "file")), \(Figures.bytes(bytes))"
        : "\(Figures.count(Int64(registered), "file")) registered of \(Figures.count(Int64(files))), \(Figures.bytes(bytes))"
    ]
    for (count, what) in [
      (known, "known already"), (evicting, "being evicted"), (passed.links, "links passed over"),
      (passed.others, "not regular files, or on other file systems"), (passed.unreadable, "unreadable"),
    ] where count > 0 { parts.append("\(Figures.count(Int64(count))) \(what)") }
    if let first = passed.foreign.first {
      parts.append("\(Figures.count(Int64(passed.foreign.count))) not of this layout (such as \(first.printable))")
    }
    if let first = passed.leftOut.first {
      parts.append("\(Figures.count(Int64(passed.leftOut.count))) left out, not blobs (such as \(first.printable))")
    }
    var text = parts.joined(separator: ", ") + ", in \(Figures.duration(seconds: seconds))"
    if due > 0 {
      text +=
        "; up to \(Figures.count(Int64(due))) have been unused for their TTL, and are evicted at once, or as soon as "
      text += "the window and the jitter of their leases have passed too, unless they are pinned"
    }
    if isInterrupted { text = "interrupted: " + text + "; run it again to continue" }
    if isDryRun { Console.complain(text) } else { line(text) }
  }
}

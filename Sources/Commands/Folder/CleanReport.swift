import Dispatch
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import SidecarCore
import TextFormats

/// Prints what `clean` would delete, or has deleted.
struct CleanReport {
  let isJSON: Bool
  let write: (String) -> Void

  func show(_ cleaners: [FolderCleaner], isDone: Bool) {
    for cleaner in cleaners {
      for line in isJSON ? [json(cleaner, isDone)] : lines(cleaner, isDone) { write(line.printable) }
    }
  }

  private func lines(_ cleaner: FolderCleaner, _ isDone: Bool) -> [String] {
    func words(_ going: CleaningTotals.Amount, of all: CleaningTotals.Amount) -> String {
      "\(isDone ? "deleted" : "would delete") \(Figures.count(going.entries)) of \(Figures.count(all.entries)) "
        + "\(all.entries == 1 ? "entry" : "entries") (\(Figures.bytes(going.bytes)) of \(Figures.bytes(all.bytes)))"
    }
    let (totals, root) = (cleaner.totals, cleaner.folder.root)
    let tools = totals.caches.compactMap { cache in
      cache.tool.map { "\($0.profile.name) in \(root.shown($0.path)): \(words(cache.going, of: cache.all))" }
    }
    let kept = totals.kept.groups.filter { $0.key.explanation.mark != .well }.map { reason, group in
      "  \(reason.sentence(about: root.shown(group.example), count: group.count)); \(reason.explanation.remedy)"
    }
    let busy = totals.busyCount > 0 ? ["  in use at this moment, and kept: \(totals.busyCount)"] : []
    let debris = "  old empty folders and dangling links \(isDone ? "deleted" : "to delete"): \(totals.debrisCount)"
    let isOneTool = tools.count == 1 && totals.caches.contains { $0.tool?.path.isEmpty == true }
    let sums =
      isOneTool ? tools : ["\(root.path): \(words(totals.going, of: totals.all))"] + tools.sorted().map { "  " + $0 }
    return sums + (totals.debrisCount > 0 ? [debris] : []) + kept.sorted() + busy
  }

  private func json(_ cleaner: FolderCleaner, _ isDone: Bool) -> String {
    let (totals, root) = (cleaner.totals, cleaner.folder.root)
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("root", root.path)
      writer.member("dry_run", !isDone)
      writer.member("entries", totals.all.entries)
      writer.member("bytes", totals.all.bytes)
      writer.member("deleted_entries", totals.going.entries)
      writer.member("deleted_bytes", totals.going.bytes)
      writer.member("deleted_folders_and_links", totals.debrisCount)
      writer.member("in_use", totals.busyCount)
      writer.member("tools", texts: Set(totals.caches.compactMap(\.tool?.profile.name)).sorted())
      writer.array("kept") { writer in
        for (reason, group) in totals.kept.groups.sorted(by: { $0.key.explanation.text < $1.key.explanation.text }) {
          writer.object { writer in
            writer.member("example", root.shown(group.example))
            writer.member("count", group.count)
            writer.member("reason", reason.explanation.text)
          }
        }
      }
    }
    return writer.bytes.pathText
  }
}

/// Counts the entries on a terminal while a walk takes its time.
enum ProgressLine {
  private static let interval = DispatchTimeInterval.milliseconds(200)

  static func show<Result>(during work: () -> Result) -> Result {
    guard isatty(STDERR_FILENO) == 1 else { return work() }
    cleaningProgress.entries.store(0, ordering: .relaxed)
    let queue = DispatchQueue(label: "progress")
    let timer = DispatchSource.makeTimerSource(queue: queue)
    timer.setEventHandler {
      draw("\(Figures.count(Int64(cleaningProgress.entries.load(ordering: .relaxed)))) files checked")
    }
    timer.schedule(deadline: .now() + interval, repeating: interval)
    timer.activate()
    defer {
      timer.cancel()
      queue.sync { draw("") }
    }
    return work()
  }

  private static func draw(_ text: String) {
    let line = "\r\u{1b}[K" + text
    // A terminal that has gone needs no progress.
    _ = write(STDERR_FILENO, line, line.utf8.count)
  }
}

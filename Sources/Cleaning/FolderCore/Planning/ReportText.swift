import Primitives

/// Puts a `CleaningReport` into lines for people. Paths in tables are relative to the root.
package struct ReportText {
  private struct Row {
    let bytes: Int64
    let idle: String
    let what: String
  }

  /// A folder that stays is a trifle below this size.
  package static let trifleBytes: Int64 = 1 << 20
  private static let maxDeletionRows = 30
  private static let maxKeptRows = 10
  private static let maxTrifleNames = 12
  private static let sizeWidth = 12
  private static let idleWidth = 9

  private let report: CleaningReport
  private let root: String
  package let remedies: Remedies
  package let step: Remedy.Step

  package init(_ report: CleaningReport, root: String, step: @escaping Remedy.Step) {
    self.report = report
    self.root = root
    self.step = step
    remedies = Remedies(for: report)
  }

  package func absolute(_ path: FolderPath) -> String { path.isEmpty ? root : "\(root)/\(path.pathText)" }
  private func relative(_ path: FolderPath) -> String { path.isEmpty ? root : path.pathText }

  package func headline(isDone: Bool) -> String {
    let all = report.all
    let deleted = report.deleted
    let tool = report.caches.count == 1 && report.caches[0].place.isEmpty ? report.caches[0].tool : nil
    let subject = tool.map { "\($0.profile.name) in \(root)" } ?? root
    return "\(subject): \(isDone ? "deleted" : "would delete") \(Figures.count(deleted.entries)) of "
      + "\(Figures.count(all.entries, "entry")) (\(Figures.bytes(deleted.bytes)) of \(Figures.bytes(all.bytes)))"
  }

  // MARK: What is deleted

  /// The largest entries, and one line for the others of each cache. The sizes add up to the total.
  package var deletionLines: [String] {
    var rows = report.largest.map(row(of:)) + report.caches.compactMap(rowForRest(of:))
    guard !rows.isEmpty else { return [] }
    rows.sort { ($1.bytes, $0.what) < ($0.bytes, $1.what) }
    if rows.count > Self.maxDeletionRows {
      let rest = rows[(Self.maxDeletionRows - 1)...]
      let bytes = rest.reduce(0) { $0 + $1.bytes }
      rows[rest.indices] = [Row(bytes: bytes, idle: "", what: "\(rest.count) further lines, which --list shows")]
    }
    let heading = line("FREES", "IDLE", "ENTRY")
    return [heading] + rows.map { line(Figures.bytes($0.bytes), $0.idle, $0.what) } + incompleteLines
  }

  /// Their idle time does not explain why these entries go.
  private var incompleteLines: [String] {
    guard let item = report.incompleteExample else { return [] }
    let more = report.incomplete.entries > 1 ? " (and \(report.incomplete.entries - 1) more)" : ""
    return ["  \(relative(item.path))\(more) is deleted because \(item.reason)"]
  }

  private func row(of item: CleaningReport.Item) -> Row {
    let cache = report.caches.first { $0.place == item.place }
    return Row(
      bytes: item.bytes, idle: Self.idle(item.idleMilliseconds), what: relative(item.path) + toolName(of: cache))
  }

  private func rowForRest(of cache: CleaningReport.Cache) -> Row? {
    let named = report.largest.filter { $0.place == cache.place }
    let count = cache.deleted.entries - Int64(named.count)
    guard count > 0 else { return nil }
    let bytes = named.reduce(cache.deleted.bytes) { $0 - $1.bytes }
    let entries = Figures.count(count, named.isEmpty ? "entry" : "smaller entry")
    let what = cache.place.isEmpty ? entries : "\(entries) in \(cache.place.pathText)\(toolName(of: cache))"
    return Row(bytes: bytes, idle: Self.idle(cache.shortestIdleMilliseconds) + (count > 1 ? "+" : ""), what: what)
  }

  /// The headline has the name of a tool whose folder is the root.
  private func toolName(of cache: CleaningReport.Cache?) -> String {
    guard let cache, let tool = cache.tool, !cache.place.isEmpty else { return "" }
    return " (\(tool.profile.name))"
  }

  /// For a preview of a folder that has entries outside of all profiles and tags.
  package var warningOfMissingEvidence: String {
    "Leasehold cannot verify that \(root) is a cache: it belongs to no known tool, and has no \(FolderRules.cacheTag). "
      + "Nothing is known to make these files again."
  }

  // MARK: What stays

  package var keptLines: [String] { folderLines + remedyLines + programFileLines + singlePathLines }

  private var programFileLines: [String] {
    guard let group = report.kept.largeProgramFiles else { return [] }
    let sentence = group.reason.sentence(about: absolute(group.example), count: group.count)
    return ["  kept \(Figures.bytes(group.bytes)): \(sentence)"]
  }

  package var remedyLines: [String] {
    let steps = remedies.all.prefix(Self.maxKeptRows).map { "    \(step($0))" }
    return steps.isEmpty ? [] : ["  Only if what is kept is a cache, you can have it cleaned. \(Remedy.risk):"] + steps
  }

  /// What would let this path go, in one sentence; empty if nothing is offered.
  package func remedy(for path: FolderPath, because reason: KeepReason) -> String {
    guard let remedy = reason.doubt.flatMap({ remedies.remedy(for: path, $0) }) else {
      return reason.explanation.remedy
    }
    return sentence(offering: remedy)
  }

  package func sentence(offering remedy: Remedy) -> String {
    "\(Remedy.risk). Only if they are a cache: \(step(remedy))"
  }

  /// Nil unless the folders that stay have most of the bytes. A cron job would otherwise do nothing, and say nothing.
  package var warningOfKeptFolders: String? {
    let folders = report.kept.doubted.filter { $0.isWholeFolder && $0.reason.doubt?.isInCacheHome == false }
    let bytes = folders.reduce(0) { $0 + $1.bytes }
    guard let largest = folders.first, bytes > report.all.bytes else { return nil }
    return "\(Figures.bytes(bytes)) of \(Figures.bytes(bytes + report.all.bytes)) in \(root) are never cleaned: "
      + largest.reason.sentence(about: absolute(largest.place), count: folders.count)
  }

  /// One line for each reason that keeps single paths, such as a missing right.
  package var singlePathLines: [String] {
    let groups = report.kept.byReason.filter { ![nil, .well].contains($0.reason.explanation.mark) }
    let lines = groups.map { group in
      "  \(group.reason.sentence(about: absolute(group.example), count: group.count)); \(group.reason.explanation.remedy)"
    }
    let busyCount = report.kept.busyCount
    return lines + (busyCount > 0 ? ["  in use at this moment, and kept: \(busyCount)"] : [])
  }

  /// The folders that get a line of their own, and those that share one. `groups` has the largest first.
  package static func separateTrifles(of groups: [KeptGroups.Group]) -> (
    large: [KeptGroups.Group], trifles: [KeptGroups.Group]
  ) {
    let large = Array(groups.prefix(maxKeptRows).prefix { $0.bytes >= trifleBytes })
    let trifles = Array(groups.dropFirst(large.count))
    return trifles.count == 1 ? (groups, []) : (large, trifles)
  }

  private var folderLines: [String] {
    let (large, trifles) = Self.separateTrifles(of: report.kept.byFolder.filter(\.isWorthNaming))
    var lines = large.map { group in
      let sentence = sentence(about: group, naming: relative)
      let hasOwnRemedy = group.tool != nil && !group.reason.explanation.remedy.isEmpty
      return line(
        Figures.bytes(group.bytes), "kept", hasOwnRemedy ? "\(sentence); \(group.reason.explanation.remedy)" : sentence)
    }
    if !trifles.isEmpty {
      let bytes = trifles.reduce(0) { $0 + $1.bytes }
      lines.append(line(Figures.bytes(bytes), "kept", "\(names(of: trifles)); --list gives the reasons"))
    }
    let hints = (large + trifles).filter { $0.tool == nil }.map(\.reason.explanation.remedy)
    return lines + Set(hints).subtracting([""]).sorted().map { "  \($0)" }
  }

  package func sentence(about group: KeptGroups.Group, naming name: (FolderPath) -> String) -> String {
    guard group.isWholeFolder else { return group.reason.sentence(about: name(group.example), count: group.count) }
    return group.reason.sentence(about: name(group.place))
  }

  /// The first few, with the number of the others. The folders of unknown programs come before what is left in known caches.
  package func names(of groups: [KeptGroups.Group]) -> String {
    let ordered = groups.filter { $0.tool == nil } + groups.filter { $0.tool != nil }
    let names = ordered.prefix(Self.maxTrifleNames).map { group in
      if group.isWholeFolder { return relative(group.place) }
      return relative(group.example) + (group.count > 1 ? " (and \(group.count - 1) more)" : "")
    }
    let restCount = groups.count - names.count
    return names.joined(separator: ", ") + (restCount > 0 ? " and \(Figures.count(restCount, "other"))" : "")
  }

  // MARK: Every entry

  package var listLines: [String] {
    report.list.map { item in
      let remedy = remedy(for: item).map { "; \($0)" } ?? ""
      let action = item.isDeleted ? "delete" : "keep  "
      return action
        + line(
          Figures.bytes(item.bytes), Self.idle(item.idleMilliseconds), "\(absolute(item.path)): \(item.reason)\(remedy)"
        )
    }
  }

  /// What would let it go.
  package func remedy(for item: CleaningReport.Item) -> String? {
    guard case .kept(let reason) = item.outcome else { return nil }
    let remedy = remedy(for: item.path, because: reason)
    return remedy.isEmpty ? nil : remedy
  }

  private func line(_ size: String, _ idle: String, _ text: String) -> String {
    func padded(_ cell: String, to width: Int) -> String {
      String(repeating: " ", count: max(1, width - cell.count)) + cell
    }
    return "\(padded(size, to: Self.sizeWidth))\(padded(idle, to: Self.idleWidth))  \(text)"
  }

  /// Only the largest unit: `45d`, `3h`.
  private static func idle(_ milliseconds: Int64?) -> String {
    guard let milliseconds else { return "-" }
    if milliseconds < 1_000 { return "0s" }
    return String(Figures.duration(seconds: Double(milliseconds) / 1_000).prefix { $0 != " " })
  }
}

extension CleaningReport.Item {
  package var reason: String {
    switch outcome {
    case .deleted(let reason): reason.text
    case .kept(let reason): reason.explanation.text
    }
  }
}

import TextFormats

/// What a janitor has found in its store. The counts are those of its last comparison with the entries.
package struct JanitorCensus: Hashable, Sendable {
  /// Something that `doctor` shows in the janitor's words, such as files that stay and the reason.
  package struct Notice: Hashable, Sendable {
    /// `well`, `note` or `fault`.
    package let mark: String
    package let text: String
    package let remedy: String

    package init(_ mark: String, _ text: String, remedy: String) {
      (self.mark, self.text, self.remedy) = (mark, text, remedy)
    }
  }

  package var root: String
  /// The root with its machine and its disk, for `why`. Empty for a bucket.
  package var place = ""
  /// Whether `notices` has a fault for each limit on space that is not kept.
  package var accountsForSpace = false
  /// The folder's `unit`, `layout` and `sweeps`. Empty for a bucket.
  package var settings: [String: String] = [:]
  /// A word that is the same for the janitors of one process, which share their plans for space.
  package var process = ""
  package var notices: [Notice] = []
  /// Whether the comparison changes entries. Otherwise it only counts.
  package var adopts = false
  package var isDryRun = false
  package var hasDirectories = false
  /// Wall time; nil until the first comparison has ended.
  package var comparedAtMilliseconds: Int64?
  /// The files, or the directories that are entries.
  package var entries: Int64 = 0
  package var bytes: Int64 = 0
  /// How many of them the sidecar knew.
  package var known: Int64 = 0
  /// Live entries without a file.
  package var absent: Int64 = 0
  /// Folders and files that could not be read, or whose path is too long for a key.
  package var unreadable: Int64 = 0
  /// How many entries were kept lately by their access or change times alone; 0 unless that was most of them.
  package var keptByTimes: Int64 = 0
  /// Wall time of the last sweep, which did not count as use.
  package var sweptAtMilliseconds: Int64?
  /// 0 for a sweep that is known only from the files' times.
  package var sweptFiles: Int64 = 0
  /// Multipart uploads to a bucket that began long ago and have not ended.
  package var unfinished: Int64 = 0

  package init(root: String) { self.root = root }

  package func encode(into writer: inout JSONWriter) {
    writer.member("root", root)
    if !place.isEmpty { writer.member("place", place) }
    if !process.isEmpty { writer.member("process", process) }
    if accountsForSpace { writer.member("accounts_for_space", true) }
    writer.member("adopts", adopts)
    writer.member("dry_run", isDryRun)
    writer.member("directories", hasDirectories)
    if let comparedAtMilliseconds { writer.member("compared", timestamp: comparedAtMilliseconds) }
    writer.member("entries", entries)
    writer.member("bytes", bytes)
    writer.member("known", known)
    writer.member("absent", absent)
    writer.member("unreadable", unreadable)
    writer.member("kept_by_times", keptByTimes)
    if let sweptAtMilliseconds { writer.member("swept", timestamp: sweptAtMilliseconds) }
    writer.member("swept_files", sweptFiles)
    if unfinished > 0 { writer.member("unfinished", unfinished) }
    writer.member("settings", texts: settings)
    writer.array("notices") { writer in
      for notice in notices {
        writer.object { writer in
          writer.member("mark", notice.mark)
          writer.member("text", notice.text)
          writer.member("remedy", notice.remedy)
        }
      }
    }
  }

  /// Nil without a root. Other members that are missing count as unknown.
  package init?(_ value: JSONValue) {
    guard case .text(let root)? = value["root"] else { return nil }
    func count(_ name: String) -> Int64 { if case .integer(let count)? = value[name] { max(0, count) } else { 0 } }
    func time(_ name: String) -> Int64? {
      if case .text(let text)? = value[name] { TimestampText.milliseconds(text) } else { nil }
    }
    self.root = root
    adopts = value["adopts"] == .bool(true)
    isDryRun = value["dry_run"] == .bool(true)
    hasDirectories = value["directories"] == .bool(true)
    (comparedAtMilliseconds, sweptAtMilliseconds) = (time("compared"), time("swept"))
    (entries, bytes, known, absent) = (count("entries"), count("bytes"), count("known"), count("absent"))
    (unreadable, keptByTimes, sweptFiles) = (count("unreadable"), count("kept_by_times"), count("swept_files"))
    unfinished = count("unfinished")
    func text(_ value: JSONValue?) -> String { if case .text(let text)? = value { text } else { "" } }
    place = text(value["place"])
    process = text(value["process"])
    accountsForSpace = value["accounts_for_space"] == .bool(true)
    if case .object(let members)? = value["settings"] { for one in members { settings[one.name] = text(one.value) } }
    guard case .array(let all)? = value["notices"] else { return }
    notices = all.map { Notice(text($0["mark"]), text($0["text"]), remedy: text($0["remedy"])) }
  }
}

extension Remedies {
  /// The settings that a report, the log or `doctor` suggests, so that more of a folder is cleaned or the right things stay.
  package enum Setting: String, Sendable {
    case buildFolders = "unit=projects cleans the build folders of checkouts"
    case checkouts = "if these are disposable, set delete-checkouts=true"
    case runner = "`leasehold watch` cleans it, and sees which job is running"
    case consent = "set tools=on to delete it"
    case profileOfRunner = "leave out the unit and delete-checkouts, and set tools=on"
    case brokenUploads = "if these are left from broken uploads, set include=*.tmp or the like"
  }

  /// Where nothing is known to be safe.
  package static let ownProgram = "let its own program clean it, or name a folder that holds only a cache"

  /// The command that keeps the disk of CI runners free. `engineFlags` name their container engine.
  package static func watchWords(forRunners folders: [String], engineFlags: [String] = []) -> [String] {
    ["leasehold", "watch"] + engineFlags + folders + ["--min-free", "20%"]
  }
}

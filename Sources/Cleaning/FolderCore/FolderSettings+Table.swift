import Primitives

/// Each setting of a folder, with its help and its parser. Flags, `--set` and the config file all go through this table.
extension FolderSettings {
  struct Row: Sendable {
    let setting: CacheSetting
    let forms: String
    /// Returns false if the text is not valid.
    let take: @Sendable (inout FolderSettings, String) -> Bool
  }

  package static func help(of name: String) -> String { table.first { $0.name == name }?.help ?? "" }

  package static let table = rows.map(\.setting)
  package static let names = table.map(\.name)
  private static let intervalMilliseconds: ClosedRange<Int64> = 1_000...3_650 * FileTimes.dayMilliseconds

  static let rows: [Row] = [
    row(.init("root", "text", "none", "The folder that this process watches and cleans."), \.root) { path($0[...]) },
    flag("dry-run", "Watch the folder, but delete nothing.", \.isDryRun),
    list("exclude", "Names or paths that are never deleted, such as *.keep.", \.excluded),
    list(
      "include", "Files that may be deleted although they look like settings or temporary files, such as *.tmp.",
      \.included),
    Row(
      setting: .init(
        "unit", "text", "file",
        """
        What counts as one entry: a file (`file`), any file whatever its name (`uploads`), a directory N levels \
        deep (`depth=N`), a directory that contains NAME (`marker=NAME`), or a project's build folder \
        (`projects`). If you set `unit`, Leasehold cleans an unknown folder whatever its content suggests.
        """),
      forms: "file, uploads, projects, depth=N or marker=NAME (examples: depth=1, marker=CACHEDIR.TAG)"
    ) { settings, text in
      settings.takesEveryName = text == uploadsUnit
      guard let unit = settings.takesEveryName ? .file : Unit(text) else { return false }
      settings.unit = unit
      return true
    },
    row(
      .init(
        "tools", "auto|on|off", "auto",
        "Whether to recognise the caches of known tools, and delete only whole entries as each tool defines them."),
      \.tools,
      forms: "auto, on or off", Tools.init),
    flag(
      "delete-checkouts", "Also delete directories that contain a checkout, such as CI workspaces.",
      \.deletesCheckouts),
    row(
      .init(
        "grace", "duration", defaultGrace,
        "How long a deleted entry stays in the trash, where `leasehold undo` restores it."),
      \.graceMilliseconds, forms: "a duration such as 30s or 2m"
    ) { DurationText.milliseconds($0) },
    row(
      .init(
        "hold", "duration", DurationText.text(milliseconds: defaultHoldMilliseconds),
        """
        For this long after its last use, an image, a volume or an entry of a CI runner is not deleted to meet a size or \
        free-space limit. It also covers the directories that `unit` makes entries, if you set it or \
        `delete-checkouts`, or if `watch` has a container engine.
        """),
      \.holdMilliseconds, forms: "a duration such as 30m"
    ) { text -> Int64?? in DurationText.milliseconds(text).map { .some($0) } },
    row(
      .init(
        "adopt-every", "duration", "half of ttl, at most 1d (6h with kernel=off)",
        "The time between two rescans of the folder."),
      \.adoptEveryMilliseconds, forms: "a duration of at least 1s, such as 6h"
    ) { text -> Int64?? in DurationText.milliseconds(text).flatMap { intervalMilliseconds ~= $0 ? .some($0) : .none } },
    row(
      .init(
        "kernel", "auto|on|off", "auto",
        """
        Whether the kernel reports which files are used. With `off`, uses come only from reports and the files' \
        times. With `on`, the kernel is trusted even on NFS and FUSE.
        """),
      \.kernel, forms: "auto, on or off", Kernel.init),
    row(
      .init(
        "sweeps", "auto|ignore|use", "auto",
        "Whether it counts as use when a program reads the whole folder in order, as a backup does."),
      \.sweeps,
      forms: "auto, ignore or use", Sweeps.init),
    flag(
      "ignore-times",
      "Treat a file's last write as its last use, and ignore access times, change times and hard links.",
      \.ignoresTimes),
    row(
      .init("layout", "text", "{key}", "How keys map to file paths. The layout `nginx` needs `kernel=off`."), \.layout
    ) { $0 },
    flag("keep-folders", "Keep all folders that become empty, also those that uploads have made.", \.keepsFolders),
  ]

  private typealias Field<Value> = WritableKeyPath<FolderSettings, Value> & Sendable

  private static func row<Value>(
    _ setting: CacheSetting, _ field: Field<Value>, forms: String = "", _ parse: @escaping @Sendable (String) -> Value?
  ) -> Row {
    Row(setting: setting, forms: forms) { settings, text in parse(text).map { settings[keyPath: field] = $0 } != nil }
  }

  private static func flag(_ name: String, _ help: String, _ field: Field<Bool>) -> Row {
    row(.init(name, "flag", "false", help), field, forms: "true or false") {
      ["yes": true, "on": true, "no": false, "off": false][$0.lowercased()] ?? Bool($0.lowercased())
    }
  }

  private static func list(_ name: String, _ help: String, _ field: Field<[String]>) -> Row {
    Row(setting: .init(name, "list", "none", help), forms: "") { settings, text in
      settings[keyPath: field] += text.split(separator: "+").map(path)
      return true
    }
  }

  /// In a path, the separators of the flag are percent-encoded.
  private static func path(_ text: Substring) -> String {
    String(text.replacing("%2C", with: ",").replacing("%2B", with: "+").replacing("%25", with: "%"))
  }
}

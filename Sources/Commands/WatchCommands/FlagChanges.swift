import CommandSupport

/// Shows how the flags differ from those of the last start. Each start needs all its flags, so changing one is how others get lost.
enum FlagChanges {
  private static let repeatable = ["--exclude", "--include"]

  /// Throws if a person declines to give up an exclusion.
  static func show(of folders: [WatchedFolder], asks: Bool) throws {
    var shown: Set<[String]> = []
    for folder in folders {
      let lines = lines(for: folder.flags)
      guard !lines.isEmpty, shown.insert(lines).inserted else { continue }
      Console.say("Changes since the last start of \(folder.root):")
      for line in lines { Console.say("  \(line)") }
    }
    let dropsExclusion = folders.contains { $0.flags.dropped.contains { $0[0] == "--exclude" } }
    guard dropsExclusion, asks, Console.hasPerson else { return }
    guard WatchQuestion.ask("Go on without these exclusions? [y/N]") else {
      throw CommandFailure("nothing was changed; give all flags that you want to keep")
    }
  }

  private static func lines(for flags: WatchFlags) -> [String] {
    var added = flags.added
    let changed = flags.dropped.map { flag in
      if let index = added.firstIndex(where: { name(of: $0) == name(of: flag) }) {
        return "\(text(flag)) becomes \(text(added.remove(at: index)))"
      }
      return "\(text(flag)) is dropped" + (flag[0] == "--exclude" ? ", so these files can be deleted" : "")
    }
    return changed + added.map { "\(text($0)) is new" }
  }

  /// Two flags have the same name if one replaces the other.
  private static func name(of flag: [String]) -> [String] {
    if repeatable.contains(flag[0]) { return flag }
    return flag[0] == "--set" ? [String(flag[1].prefix { $0 != "=" })] : [flag[0]]
  }

  private static func text(_ flag: [String]) -> String { flag.map(\.shellWord).joined(separator: " ") }
}

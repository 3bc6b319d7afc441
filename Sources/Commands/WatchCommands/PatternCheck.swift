import CommandSupport
import FolderCommands
import FolderCore
import Synchronization

/// Warns of an `--exclude` that matches nothing, once all folders have been walked.
final class PatternCheck: Sendable {
  private let options: FolderOptions
  private let folderCount: Int
  /// By root.
  private let found = Mutex<[String: (settings: FolderSettings, matched: Set<String>)]>([:])

  init(_ options: FolderOptions, folderCount: Int) {
    self.options = options
    self.folderCount = folderCount
  }

  func add(_ settings: FolderSettings, matched: Set<String>) {
    let complete = found.withLock { found in
      let isNew = found.updateValue((settings, matched), forKey: settings.root) == nil
      return isNew && found.count == folderCount ? Array(found.values) : []
    }
    for warning in options.warningsOfIdlePatterns(in: complete) { Console.say(warning) }
  }
}

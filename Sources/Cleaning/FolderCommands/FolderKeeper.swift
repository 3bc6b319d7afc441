import CommandSupport
import FolderCore
import FolderIO
import Primitives

/// The `leasehold watch` or the janitor that is in charge of a folder.
enum FolderKeeper {
  case watch(LocalWatch)
  case stoppedWatch(LocalWatch)
  /// It has its trash in this folder.
  case janitor(root: String)

  /// Nil if no other process is in charge.
  init?(of root: String) {
    if let watch = LocalWatch.all.first(where: { $0.root.flatMap(root.path(below:)) != nil }) {
      self = watch.isRunning ? .watch(watch) : .stoppedWatch(watch)
      return
    }
    let ancestors = sequence(first: FolderPath(root.utf8), next: \.parentPath).prefix { !$0.isEmpty }
    guard let kept = ancestors.map(\.pathText).first(where: RootGuard.hasBeenKept) else { return nil }
    self = .janitor(root: kept)
  }

  /// For a row of `scan`.
  var advice: String {
    guard case .stoppedWatch(let watch) = self else { return "Leasehold manages it already" }
    return watch.absence
  }

  func refusal(toClean root: String) -> String {
    let advice = "which knows its pins and uses. `leasehold set ttl=…` or `size=…` makes it delete more"
    switch self {
    case .watch: return "\(root) is kept by `leasehold watch`, \(advice)"
    case .stoppedWatch(let watch):
      return "\(watch.absence). `clean` does not know its pins; to give them up and use `clean` instead, first run "
        + "`leasehold watch --uninstall \((watch.root ?? root).shellWord)`"
    case .janitor(let kept):
      return
        """
        \(root) is kept by a janitor, \(advice). If that janitor has been stopped permanently, remove \
        \(kept)/\(FolderRules.trashName)
        """
    }
  }

  /// The paths of this user's watched folders, relative to a folder above them.
  static func watchedFolders(below root: String) -> [String] {
    LocalWatch.all.compactMap { $0.root?.path(below: root) }.filter { !$0.isEmpty }
  }
}

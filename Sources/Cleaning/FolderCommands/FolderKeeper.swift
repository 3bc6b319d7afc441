import FolderCore
import FolderIO

/// Finds the `leasehold watch` or the janitor that is in charge of a folder.
enum FolderKeeper {
  /// Says why another process is in charge of this folder; nil if none is.
  static func explanation(for root: String) -> String? {
    let advice = "which knows its pins, uses and subscribers. `leasehold set ttl=…` or `size=…` makes it delete more"
    if let watch = LocalWatch.all.first(where: { $0.root.flatMap(root.path(below:)) != nil }) {
      return "\(root) is kept by `leasehold watch`, \(advice). If that has ended for good, run "
        + "`leasehold watch --uninstall \(watch.root ?? root)`"
    }
    let ancestors = sequence(first: FolderPath(root.utf8), next: \.parentPath).prefix { !$0.isEmpty }
    guard let kept = ancestors.map(\.pathText).first(where: RootGuard.hasBeenKept) else { return nil }
    return
      "\(root) is kept by a janitor, \(advice). If that has ended for good, remove \(kept)/\(FolderRules.trashName)"
  }

  /// The paths of this user's watched folders, relative to a folder above them.
  static func watchedFolders(below root: String) -> [String] {
    LocalWatch.all.compactMap { $0.root?.path(below: root) }.filter { !$0.isEmpty }
  }
}

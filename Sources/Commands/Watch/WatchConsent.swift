import FolderCleaner
import FolderCommands
import FolderCore
import FolderIO
import HostSupport
import Janitors

/// The user has agreed to deletions at one path without links, on one file system. Any other place may hold anything.
struct WatchConsent: Sendable {

  let watch: LocalWatch
  /// The flag that another command needs to find this watch.
  let dataFlag: String

  /// Nil if this folder may be cleaned.
  func objection(to root: FolderRoot) -> FolderError? {
    let preview = "see what would be deleted here with `leasehold watch \(root.path.shellWord)\(dataFlag) --agree`"
    guard let place = root.pathWithoutLinks, place == root.path || place == watch.root else {
      return FolderError(
        path: root.path,
        reason: "a link now leads to \(resolvedPath(root.path)), to which you have not agreed, so nothing is deleted",
        remedy: "put the folder back, or \(preview)")
    }
    guard let agreed = watch[.fileSystem], !covers(root, agreedOn: agreed) else { return nil }
    return FolderError(
      path: root.path,
      reason: "it is on another file system than the one that you have agreed to, so nothing is deleted",
      remedy: "mount the right disk, or \(preview)")
  }

  private func covers(_ root: FolderRoot, agreedOn agreed: String) -> Bool {
    let present = root.mount.identity
    // The trash comes along when the folder is moved or restored.
    if present == agreed || RootGuard.hasBeenKept(root.path) { return true }
    // A scratch disk is formatted at each boot, and has nothing that the user could lose.
    return root.hasOnlyNewFiles
  }

  /// Shows what would be deleted in the folder as it is now, and asks. A running watch then goes on by itself.
  func ask(about folder: WatchedFolder, agreesAtOnce: Bool) throws {
    guard let settings = folder.setup.folder else { return }
    try WatchedFolder.check(settings, of: watch)
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    guard let place = cleaner.folder.root.pathWithoutLinks else {
      throw CommandFailure("\(folder.root) has just been replaced, and nothing was deleted: try again")
    }
    let isBehindLink = place != folder.root
    let cleaning = CleaningRun([cleaner], FirstPass.limits(of: folder.setup.policy))
    ProgressLine.show { cleaning.preview() }
    let preview = FolderPreview(cleaner, folder.setup.policy, isDone: false, step: folder.remedyStep)
    let change = isBehindLink ? "leads to \(place.printable), another folder" : "is on another file system"
    Console.say("\(folder.root) \(change) than the one that you have agreed to.")
    for line in [preview.summary] + preview.lines + cleaning.shortfalls.map(\.sentence) { Console.say(line) }
    guard agreesAtOnce || WatchQuestion.ask("Keep this folder clean from now on? [y/N]") else {
      throw CommandFailure(
        "nothing was deleted; answer y, or \(isBehindLink ? "remove the link" : "mount the right disk")")
    }
    if isBehindLink {
      try watch.write(.link, folder.root)
      try watch.write(.root, place)
    }
    try watch.write(.fileSystem, cleaner.folder.root.mount.identity)
    // With a trash, the watch does not take this for a first start, and does not ask again.
    try Trash(in: cleaner.folder.root).makeFolder()
  }
}

import CommandSupport
import FolderCleaner
import FolderCommands
import FolderCore
import FolderIO
import HostSupport
import Janitors
import LeaseholdServiceSupport

/// The user has agreed to deletions at one path without links, on one file system. Any other place may hold anything.
struct WatchConsent: Sendable {

  let watch: LocalWatch
  /// The flag that another command needs to find this watch.
  let dataFlag: String

  func command(for root: String) -> String { "leasehold watch \(root.shellWord)\(dataFlag) --agree" }

  /// Nil if this folder may be cleaned.
  func objection(to root: FolderRoot) -> FolderError? {
    let preview = "see what would be deleted here with `\(command(for: root.path))`"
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

  /// Asks whether the files may go that have arrived beside the folder's programs. Returns false if it has no such question.
  func askAboutPrograms(in folder: WatchedFolder, agreesAtOnce: Bool) throws -> Bool {
    guard let settings = folder.setup.folder, folder.setup.policy.hasLimitOnSpace else { return false }
    let stored = try CacheFolder(settings, judgementFile: watch.judgementFile)
    guard let judgement = stored.judgementBesidePrograms else { return false }
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    cleaner.folder.adopt(unstored: judgement)
    let opening =
      "\(folder.root) has programs. They stay, and so do the files that were beside them at the first start."
    guard ask(after: opening, about: folder, cleaner, agreesAtOnce: agreesAtOnce) else {
      throw CommandFailure("nothing was deleted; answer y to let later files expire")
    }
    if let failure = watch.judgementFile.store(judgement) { throw CommandFailure("cannot write \(failure)") }
    return true
  }

  private func ask(after opening: String, about folder: WatchedFolder, _ cleaner: FolderCleaner, agreesAtOnce: Bool)
    -> Bool
  {
    let cleaning = CleaningRun([cleaner], FirstPass.limits(of: folder.setup.policy))
    ProgressLine.show { cleaning.preview() }
    let preview = FolderPreview(cleaner, folder.setup.policy, isDone: false, step: folder.remedyStep)
    for line in [opening, preview.summary] + preview.lines + cleaning.shortfalls.map(\.sentence) { Console.say(line) }
    return agreesAtOnce || WatchQuestion.ask("Keep this folder clean from now on? [y/N]")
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
    let change = isBehindLink ? "leads to \(place.printable), another folder" : "is on another file system"
    let opening = "\(folder.root) \(change) than the one that you have agreed to."
    guard ask(after: opening, about: folder, cleaner, agreesAtOnce: agreesAtOnce) else {
      throw CommandFailure(
        "nothing was deleted; answer y, or \(isBehindLink ? "remove the link" : "mount the right disk")")
    }
    if isBehindLink {
      try watch.write(.link, folder.root)
      try watch.write(.root, place)
    }
    try watch.write(.fileSystem, cleaner.folder.root.mount.identity)
    // The watch no longer waits for the former disk.
    if watch.mountFile.isDiskMissing(of: folder.root), let failure = WholeFile.replace(watch.mountFile.path, with: []) {
      throw CommandFailure(failure)
    }
    // With a trash, the watch does not take this for a first start, and does not ask again.
    try Trash(in: cleaner.folder.root).makeFolder()
  }
}

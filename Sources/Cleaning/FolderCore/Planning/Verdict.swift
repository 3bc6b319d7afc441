/// The answer to "may this entry go?".
package enum Verdict: Hashable, Sendable {
  case keep(KeepReason)
  /// The reason may end within seconds, so ask again.
  case wait(KeepReason)
  case delete(DeletionRequest.Cause)

  package var reason: KeepReason? {
    switch self {
    case .keep(let reason), .wait(let reason): reason
    case .delete: nil
    }
  }
}

/// Why a path is never deleted, whatever its age.
package enum Protection: Hashable, Sendable {
  case excluded, programFile, notAnEntry, symbolicLink, specialFile
  case checkout, holdsCheckout, tracked, unknownCheckout, invalidTag
  case mount, longPath, tooDeep
  indirect case unreadable(String)
  /// With the reason: see `Unit.Keep`.
  indirect case irreplaceable(String)
  case holdsCache, needsConsent, leftover, keptElsewhere, ofRunner
  case personalFolder, holdsPersonalFolder
  indirect case doubted(Doubt)
  indirect case notAUnit(tool: String, cleaner: String?)
  indirect case partOutside(tool: String)
}

package enum KeepReason: Hashable, Sendable {
  case protected(Protection)
  case pinned, notDue, opened, written, openSweep, held, linked, toolLock
  case mounted, inJob, withinHold
  /// See `DeletionRequest.sparesSharedBlocks`.
  case sharedBlocks
  case signOfNixCache
  case namedByKeptFile
  /// With the top folder of the cache, of which only the outputs or archives are being cleaned.
  indirect case namedFromOutside(String)
  /// See `TracedReads`.
  case referrersReadLater, referrersNotRead
  /// With the reason why a result of Bazel or a narinfo cannot be read.
  indirect case mayBeNamed(String)
  /// It is a directory of which this user could delete only a part.
  case ofAnotherUser
  /// Its times are older than the TTL, but they are not evidence.
  case justUnpacked, readsLeaveNoTrace
  case touched(FileTimes.Touch)
  indirect case undeletable(String)
  /// An empty folder or a dangling link takes next to no space, so this is not a fault.
  indirect case undeletableDebris(String)

  /// The marks of `doctor`.
  package enum Mark: String, Sendable { case well, note, fault }

  /// `text` completes "it stays because …". `doctor` shows the reasons that have a mark.
  package var explanation: (text: String, mark: Mark?, remedy: String) {
    switch self {
    case .pinned: ("it is pinned", nil, "")
    case .signOfNixCache: ("Nix recognises its cache by this file, and rarely asks for it", nil, "")
    case .namedByKeptFile: ("a result of Bazel or a narinfo that stays names it", nil, "")
    case .namedFromOutside(let cache):
      (
        "a result of Bazel or a narinfo outside of this folder names it, and has to be deleted first", .fault,
        "clean the whole cache, \(cache)"
      )
    case .referrersReadLater:
      (
        "another user's results or narinfo files may name it, and they are read only after one of them has expired",
        .note, "a later run decides; as that user or as root, every run does"
      )
    case .referrersNotRead:
      (
        "the results or narinfo files belong to another user, so reading them would make them look used", .fault,
        "run it as that user, or as root"
      )
    case .mayBeNamed(let why): ("\(why), and may need it", .note, "make that readable, or delete it")
    case .notDue: ("it has not expired yet", nil, "")
    case .justUnpacked:
      (
        "it has old dates from an archive, but was unpacked within the TTL", .note,
        "its age is counted from when it was unpacked"
      )
    case .readsLeaveNoTrace:
      (
        "reading it leaves no trace: it is in a lower layer of an overlay, or has `chattr +A`", .note,
        "--ignore-times treats the last write as the last use, and `leasehold watch` sees every use"
      )
    case .opened: ("it was used a moment ago", nil, "")
    case .written: ("it was written after its last reported use", nil, "")
    case .touched(.access): ("its access time is later than its last reported use", nil, "")
    case .touched(.change): ("it was linked or changed after its last reported use", nil, "")
    case .openSweep: ("a build or a backup is reading the folder", nil, "")
    case .held: ("a process has it open, mapped or locked, works in it, or runs with it", nil, "")
    case .mounted: ("a container mounts it", nil, "")
    case .inJob: ("a running job needs it", nil, "")
    case .withinHold: ("a job may need it for its next step: no limit takes it within `hold` of its last use", nil, "")
    case .ofAnotherUser:
      (
        "it holds files that only another user can delete, such as those that a container has written as root", .fault,
        "run Leasehold as root, or delete it with `sudo rm -rf`"
      )
    case .toolLock:
      ("its tool holds a lock", .note, "it is deleted when the lock ends: stop that program if space is short")
    case .linked:
      (
        "it has hard links outside of the folder, or among the files that are kept", .note,
        "a deletion frees no space until those links are removed"
      )
    case .sharedBlocks:
      (
        "it is in use, and a snapshot or a clone shares its blocks, so its deletion would free no space", .note,
        "remove the snapshots, or free space elsewhere on the disk"
      )
    case .undeletable(let why):
      ("it cannot be deleted: \(why)", .fault, DiskRemedy.text(for: why) ?? "let this user delete it, or exclude it")
    case .undeletableDebris(let why):
      (
        "it is an empty folder or a dangling link that cannot be deleted: \(why)", .note,
        DiskRemedy.text(for: why) ?? "change its folder's rights, or exclude it"
      )
    case .protected(let protection): Self.explanation(of: protection)
    }
  }

  package var doubt: Doubt? { if case .protected(.doubted(let doubt)) = self { doubt } else { nil } }

  /// Whether a report names each folder that stays for this reason, with its size. Otherwise one line stands for all paths.
  package var isAboutFolder: Bool {
    switch self {
    case .protected(.doubted), .protected(.checkout), .protected(.personalFolder), .protected(.notAUnit): true
    case .protected(.irreplaceable): true
    default: false
    }
  }

  /// `count` includes the path itself.
  package func sentence(about path: String, count: Int = 1) -> String {
    "\(path)\(count > 1 ? " (and \(count - 1) more)" : "") stays because \(explanation.text)"
  }

  private static func explanation(of protection: Protection) -> (text: String, mark: Mark?, remedy: String) {
    switch protection {
    case .notAnEntry: ("the folder's settings do not define it as an entry", nil, "")
    case .excluded: ("it is excluded, or holds an excluded name", .well, "")
    case .programFile: ("it looks like one of the cache program's own files (see the setting `include`)", .well, "")
    case .symbolicLink: ("it is a symbolic link", .well, "")
    case .specialFile: ("it is a socket, a pipe or a device", .well, "")
    case .checkout: ("it belongs to a source checkout", .note, Remedies.Setting.buildFolders.rawValue)
    case .holdsCheckout:
      ("it is or holds a source checkout", .note, Remedies.Setting.checkouts.rawValue)
    case .tracked: ("git tracks files in it", .note, "remove them from git if they are build output")
    case .unknownCheckout: ("the list of tracked files of its checkout cannot be read", .note, "clean it yourself")
    case .invalidTag:
      ("it is not a valid cache tag", .note, "a tag is a file that begins with \(FolderRules.cacheTagSignature)")
    case .doubted(let doubt) where doubt.kind == .knownProject:
      (doubt.text, .note, "to clean unknown build output in a project, name that folder, such as PROJECT/build")
    case .doubted(let doubt): (doubt.text, .note, "")
    case .personalFolder: ("a folder of this name holds personal keys or settings", .note, "")
    case .holdsPersonalFolder:
      ("it holds a folder such as .ssh or .config", .note, "")
    case .irreplaceable(let reason): (reason, .well, "")
    case .holdsCache: ("it holds the cache of a known tool", .note, "clean that cache by its own path")
    case .needsConsent: ("earlier versions have kept this path", .note, Remedies.Setting.consent.rawValue)
    case .notAUnit(let tool, nil): ("the profile of \(tool) does not name it as an entry", .well, "")
    case .notAUnit(let tool, let cleaner?): ("it is left to \(tool) itself", .note, "if it grows large, use \(cleaner)")
    case .partOutside(let tool):
      ("it is a part of a larger entry of \(tool)", .note, "name a folder above it")
    case .leftover:
      (
        "it was left behind by a `leasehold clean` that was killed", .note,
        "delete it, or run `leasehold clean --yes` again"
      )
    case .ofRunner:
      ("it belongs to a CI runner", .note, Remedies.Setting.runner.rawValue)
    case .keptElsewhere: ("`leasehold watch` or a janitor manages it", .note, "change its limits with `leasehold set`")
    case .mount:
      (
        "it is on another mount or subvolume, or holds one", .note,
        "configure that mount or subvolume as a separate cache"
      )
    case .longPath: ("its path is too long for a key", .fault, "shorten the path, or exclude it")
    case .tooDeep: ("it lies more than \(FolderRules.maxDepth) folders deep", .fault, "move it up, or exclude it")
    case .unreadable(let why):
      ("it cannot be read: \(why)", .fault, DiskRemedy.text(for: why) ?? "give this user access, or exclude it")
    }
  }
}

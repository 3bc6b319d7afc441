/// What Leasehold knows about the folders of one tool. Inside a recognised folder, only what a `Unit` names can go.
package struct Profile: Sendable {
  package let name: String
  /// The versions that the profile was tried with.
  package let triedWith: String
  /// The usual places, such as `$CARGO_HOME` and `~/.cargo`. `$XDG_CACHE_HOME` and `$XDG_DATA_HOME` have their defaults.
  package var places: [String] = []
  /// A folder with such a file is a project. Its sources stay even without version control.
  package var manifests: [String] = []
  /// What goes as one entry, for the manual.
  package let summary: String
  /// How the tool itself cleans the large parts that have no unit.
  package var ownCleaner: String?
  /// The files that the tool keeps among its blobs. They stay in every plain folder, because a tool's remote storage has no signs.
  package var ownFiles = OwnFiles()
  package let layouts: [Layout]
}

/// Settings, statistics, locks, and files that are being written.
package struct OwnFiles: Sendable {
  /// Names of files. A name may begin or end with `*`.
  package let names: [String]
  /// Folders that count only in the root.
  package let rootFolders: [String]
  /// The names that stay even if a program has reported them, or the user has included them.
  package let essentialNames: [String]
  /// The same for paths from the root on. Their last names must be among `names`.
  package let essentialPaths: [PathPattern]

  package init(
    names: [String] = [], rootFolders: [String] = [], essentialNames: [String] = [], essentialPaths: [PathPattern] = []
  ) {
    self.names = names
    self.rootFolders = rootFolders
    self.essentialNames = essentialNames
    self.essentialPaths = essentialPaths
  }
}

/// One kind of folder of a tool. Where such folders lie inside each other, the outer one counts. If several layouts
/// fit one folder, the first counts.
package struct Layout: Sendable {
  /// The folder is recognised if all paths of one of these lists exist. A path may begin with `../`, and its first name may end
  /// with `*`, which should not be the first path of its list. `=NAME` asks for the folder's own name. No cleaning may remove
  /// the signs, because the rest would then be taken for plain files.
  package let signs: [[String]]
  package var units: [Unit] = []
  /// Set for a build folder, which is an entry itself and goes whole. Its `parts` are not used.
  package var whole: Unit?
  /// Whether the tool copes with the removal of a folder that has become empty, at any moment.
  package var dropsEmptyFolders = false
}

/// The paths that live and go together. They have one lease, and a use or a pin of one counts for all.
package struct Unit: Sendable {
  /// Why a unit cannot be fetched or built again. The paths are relative to its directory.
  package enum Keep: Sendable {
    case ifHas(String)
    /// `{self}` in the text stands for the directory's absolute path.
    case ifFile(String, contains: String)
    case ifOtherThan([String])
    /// The shell script at this path has more than comments.
    case ifScriptHasCommands(String)
  }

  /// Files that refer to the unit, and that the tool would trust after the unit has gone. They are deleted first.
  package enum Pointers: Sendable {
    /// A symbolic link to the unit's name, and the files that have the link's name with one of these suffixes.
    case besideLinks(PathPattern, suffixes: [String])
    /// A file with a digest, in Base64 after this text, that the last `names` of the key spell in hex. In a pointer,
    /// only the last digest counts.
    case digests(PathPattern, after: String, names: Int)

    package var pattern: PathPattern {
      switch self {
      case .besideLinks(let pattern, _), .digests(let pattern, _, _): pattern
      }
    }
  }

  /// The paths below the tool's folder, in the order of their deletion. Each goes by one rename, and the cache must be valid
  /// after each step. Any of them may be missing. The first unit with a match counts, and nothing inside a match is matched.
  package var parts: [PathPattern] = []
  /// The entry's key if it is not the first part. Each part must have all captures of the key, and only its last name may have `*`.
  package var key: PathPattern?
  /// A directory is a part only if it holds this path.
  package var marker: String?
  /// The tool's lock files, with captures of the key. They are locked by flock and fcntl during the deletion if they exist.
  package var locks: [PathPattern] = []
  package var keeps: [Keep] = []
  /// The ends of paths that the tool reads without using the unit.
  package var idleReads: [String] = []
  /// The checkouts in it are clones that the tool makes again.
  package var holdsClones = false
  /// The tool uses these files by linking them, which shows only in their change time.
  package var isUsedByLinks = false
  /// The tool uses this file by cloning it where it can, which changes none of its times. It then reads a file that lists it,
  /// so the times of that file count.
  package var listedBy: Pointers?
  /// Only one unit of a layout may have them.
  package var pointers: Pointers?
}

/// What Leasehold knows about the folders of one tool. Inside a recognised folder, only what a `Unit` names can go.
package struct Profile: Sendable {
  package let name: String
  /// The versions that the profile was tried with.
  package let triedWith: String
  /// The usual places, such as `$CARGO_HOME` and `~/.cargo`. `$XDG_CACHE_HOME` and `$XDG_DATA_HOME` have their defaults, as has
  /// `$XDG_CONFIG_HOME`. A variable may list several folders, with colons or commas between them.
  package var places: [String] = []
  /// Further places that the tool's settings files name.
  package var placeSettings: [PlaceSetting] = []
  /// A folder with such a file is a project. Its sources stay even without version control.
  package var manifests: [String] = []
  /// What goes as one entry, for the manual.
  package let summary: String
  /// How the tool itself cleans the large parts that have no unit.
  package var ownCleaner: String?
  /// The files that the tool keeps among its blobs. They stay in every plain folder, because a tool's remote storage has no signs.
  package var ownFiles = OwnFiles()
  /// Files that are one entry in any folder, because the user can give the tool's cache any name. Each part is the name of a
  /// file. It only joins files that are entries anyway, so it makes nothing deletable and needs no consent.
  package var looseUnit: Unit?
  /// Earlier releases did not know the tool. They kept its folder inside a kept folder, such as `~/.cache`.
  package var since = Release.v03
  /// What the tool's caches hold, unless a layout says otherwise.
  package var holds = CacheContent.buildResults
  package let layouts: [Layout]

  /// Whether the tool is a CI runner.
  package var isRunner: Bool { layouts.contains { $0.runner != nil } }
}

extension Profile {
  /// A build folder is a result, whatever the tool's caches hold, unless its layout says otherwise.
  package func content(of layout: Layout) -> CacheContent {
    if let content = layout.holds { return content }
    return layout.whole == nil ? holds : .buildResults
  }
}

/// A build result is hardly ever needed again after a week. A download often is. A folder with both counts as downloads.
package enum CacheContent: Sendable {
  case buildResults
  case downloads
}

/// A line of a settings file that moves a folder, such as `cache=/srv/npm`, `cache-dir = "~/uv"` or `<localRepository>/m2<…`.
package struct PlaceSetting: Sendable {
  /// Written like `Profile.places`.
  package let files: [String]
  /// What stands before the value, apart from spaces, quotes, `=` and `:`.
  package let key: String
  /// The tool's folder below the value, such as `/pkg/mod`.
  package var suffix = ""
  /// Set for a folder of plain blobs, which has no layout: a name that the tool makes in it.
  package var signOfPlainCache: String?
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
  /// The folder is recognised if all paths of one of these lists exist. A path may begin with `../`, and each of its names may
  /// have one `*`, or a `?` for each of some bytes. That costs a listing, so it should not be the first path of its list. `=NAME` asks for the folder's own name, and
  /// `../=NAME` for its parent's. `!PATH` must be absent.
  /// No cleaning may remove the signs, because the rest would then be taken for plain files.
  package let signs: [[String]]
  package var units: [Unit] = []
  /// Set for a build folder, which is an entry itself and goes whole. Its `parts` are not used. If one of its `keeps` holds, the
  /// `units` in it can still go.
  package var whole: Unit?
  /// Whether the tool copes with the removal of a folder that has become empty, at any moment.
  package var dropsEmptyFolders = false
  /// If it is set, a path is a part of a unit only if this list has the path, or a folder above it.
  package var record: ToolRecord?
  /// Set for the folder of a CI runner. It has no say about a root inside it, because jobs have their own caches there.
  package var runner: RunnerFolder?
  package var holds: CacheContent?

  /// The sign of a folder that has anything but folders.
  package static let anyFile = "*(file)"
}

package struct RunnerFolder: Sendable {
  /// The N with which `unit=depth=N` makes nearly the same entries as the profile. Nil if there is none.
  package var fittingDepth: Int?
}

/// A tool's own list of what it can make or fetch again.
package enum ToolRecord: Sendable {
  /// The indexes that devpi's database calls mirrors.
  case devpiMirrors
  /// The files that a build of .NET has copied into `bin`.
  case dotNetOutputs
}

/// The paths that live and go together. They have one lease, and a use or a pin of one counts for all.
package struct Unit: Sendable {
  /// Why a unit cannot be fetched or built again. The paths are relative to its directory.
  package enum Keep: Sendable {
    /// With the reason, which completes "it stays because …".
    case always(String)
    case ifHas(String)
    /// `{self}` in the text stands for the directory's absolute path.
    case ifFile(String, contains: String)
    /// It has none of these signs.
    case unlessHas([String])
    /// It has a name that fits none of these patterns. A pattern may go on below the name, as `*/.cargo-lock` does.
    case ifOtherThan([String])
    /// It has a name that fits none of the patterns, and that Maven's list of downloads at this path does not have.
    case ifNotDownloaded(listedIn: String, except: [String])
    /// It is a `node_modules` with a package that the installer's list at this path does not have. The list has each name
    /// between the two texts.
    case ifPackageUnlisted(in: String, before: String, after: String)
    /// It is a `node_modules`, and Node would find one of its packages in a project above it instead.
    case ifHidesPackage
    /// It has a name that is older than this file, which the tool writes only at its first run, and that fits none of the patterns.
    case ifOlderThan(String, except: [String])
    /// A git clone at a path of this pattern has edits, new files or commits of its own.
    case ifCloneChanged(String)
    /// It lies among installed programs: in /opt, or in a home's `Applications` or hidden folders, unless these are caches.
    case ifInstalled
    /// The shell script at this path has more than comments.
    case ifScriptHasCommands(String)
  }

  /// What a unit is to the jobs of a CI runner.
  package enum JobPart: Sendable {
    case workspace
    /// An action, or a version of a tool.
    case download
  }

  /// What shows that a unit can be made again.
  package enum Source: Sendable {
    /// See `Layout.signs`.
    case sign(String)
    /// A file of this pattern has an absolute path after this text, and that path exists.
    case pathIn(String, after: String)
    /// It lies in a folder that is called a cache.
    case inCache
  }

  /// Files that refer to the unit, and that the tool would trust after the unit has gone. They are deleted first.
  package enum Pointers: Sendable {
    /// A symbolic link to the unit's name, and the files that have the link's name with one of these suffixes.
    case besideLinks(PathPattern, suffixes: [String])
    /// A file with a digest, in Base64 after this text, that the last `names` of the key spell in hex. In a pointer,
    /// only the last digest counts.
    case digests(PathPattern, after: String, names: Int)
    /// The narinfo files of Nix that need the unit, directly or through others. A use of one of them is a use of the unit.
    case narInfos(PathPattern)

    package var pattern: PathPattern {
      switch self {
      case .besideLinks(let pattern, _), .digests(let pattern, _, _), .narInfos(let pattern): pattern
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
  /// If there are any, a directory is the last part only if it has one of these signs. `{name}` stands for its own name.
  package var signs: [String] = []
  /// Set if a running job may need the unit.
  package var jobPart: JobPart?
  /// The tool's lock files, with captures of the key. They are locked by flock and fcntl during the deletion if they exist.
  /// A last name with `*` means all such files.
  package var locks: [PathPattern] = []
  /// The tool opens a file of each such unit that it needs soon after it has taken its locks. Beyond a hard mark, the
  /// other units may go while it holds them.
  package var isOpenedEarly = false
  package var keeps: [Keep] = []
  /// If there are any, a directory stays whole unless one of them is found.
  package var sources: [Source] = []
  /// Without this sign, a build folder only loses its subfolders. It may be the end of a link, which must not dangle.
  package var isEmptiedUnlessHas: String?
  /// The beginnings of the names of programs that load its files late and keep none open, such as `python`. A directory stays
  /// while one of them works in its project or runs a script of it. It always stays while a process runs that was started from it.
  package var interpreters: [String] = []
  /// Earlier releases kept these paths, so a folder that follows their rules needs `tools=on` for them.
  package var since = Release.v03
  /// The ends of paths that the tool reads without using the unit.
  package var idleReads: [String] = []
  /// The checkouts in it are clones that the tool makes again.
  package var holdsClones = false
  /// The tool uses these files by linking them, which shows only in their change time.
  package var isUsedByLinks = false
  /// The tool uses this file by cloning it where it can, which changes none of its times. It then reads a file that lists it,
  /// so the times of that file count.
  package var listedBy: Pointers?
  /// The units of a layout must not have different ones.
  package var pointers: Pointers?
}

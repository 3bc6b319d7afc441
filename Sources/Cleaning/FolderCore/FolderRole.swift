extension FolderRules {
  /// What the files in a folder are. A walk passes it on from each folder to the next.
  package enum Role: Equatable, Sendable {
    /// The user or a program has said what its entries are: its files, or directories below it.
    case open
    /// Its content shows that its files are entries. `placeLength` is the length of the path at which the cache begins.
    case plain(PlainFolder, placeLength: Int)
    /// Its files stay, but a cache may lie deeper.
    case kept(KeptFolder)
    /// With `unit=projects`: only the build folders below it are entries.
    case amongSources
    /// It is in a tool's folder, and may lead to units.
    case inTool(ToolFolder)
    /// It is a part of an entry, or lies in one.
    case inEntry(Membership)
    case leftOut(Protection)

    package var protection: Protection? { if case .leftOut(let protection) = self { protection } else { nil } }
    package var tool: ToolFolder? { if case .inTool(let tool) = self { tool } else { nil } }
    package var membership: Membership? { if case .inEntry(let entry) = self { entry } else { nil } }
    package var kept: KeptFolder? { if case .kept(let kept) = self { kept } else { nil } }

    /// Whether it is outside of all tools' folders, and has entries.
    package var isOpenOrPlain: Bool {
      switch self {
      case .open, .plain: true
      default: false
      }
    }

    /// Whether a `FolderJudgement` may say what its subfolders are.
    var isOpenOrJudged: Bool {
      switch self {
      case .open: true
      case .plain(let plain, _): plain.isJudged
      default: false
      }
    }

    /// The length of the path under which a report lists a file of this folder.
    package func placeLength(of file: FolderPath) -> Int {
      switch self {
      case .plain(_, let length): length
      case .kept(let kept): kept.placeLength ?? file.count
      default: 0
      }
    }
  }
}

/// A folder whose files stay for lack of evidence.
package struct KeptFolder: Equatable, Sendable {
  /// What a report says. It is about the outermost folder that is kept.
  package let doubt: Doubt
  /// The length of that folder's path. Nil where each name has another owner, and is reported by itself.
  let placeLength: Int?
  /// False in somebody's data.
  package let admitsCaches: Bool

  static let cacheHome: KeptFolder = {
    var doubt = Doubt(.cacheHome)
    doubt.isInCacheHome = true
    return KeptFolder(doubt: doubt, placeLength: nil, admitsCaches: true)
  }()
}

extension KeptFolder {
  /// What a judgement stores for a root with this role.
  package var doubtOfRoot: Doubt { doubt.kind == .besideProjects ? Doubt(.projects) : doubt }

  package init(_ doubt: Doubt, at path: FolderPath, in parent: KeptFolder?) {
    var doubt = doubt
    doubt.isInCacheHome = parent?.doubt.isInCacheHome == true
    admitsCaches = doubt.admitsCaches
    if let parent, parent.placeLength != nil {
      self.doubt = parent.doubt
      placeLength = parent.placeLength
    } else if path.isEmpty, doubt.kind == .projects {
      self.doubt = Doubt(.besideProjects)
      placeLength = nil
    } else {
      self.doubt = doubt
      placeLength = path.count
    }
  }
}

/// What the rules may ask about the content of a folder.
package protocol FolderContent {
  /// Whether the folder has a sign, such as a name: see `Layout.signs`.
  func has(_ sign: String) -> Bool
  /// Whether many programs have their caches in it.
  var isCacheHome: Bool { get }
  func hasFile(_ name: String, beginningWith text: String) -> Bool
  func sample(_ extent: FolderSample.Extent) -> FolderSample
}

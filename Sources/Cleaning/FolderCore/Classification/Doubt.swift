/// Why a folder or a file that no profile knows is kept.
package struct Doubt: Hashable, Sendable {
  /// A `FolderJudgement` stores these numbers.
  package enum Kind: UInt8, Sendable {
    /// Nothing shows what it is.
    case unknown = 1
    /// The same, and it has one file of settings or one database.
    case unknownWithState = 2
    /// `~/.cache`, where each name belongs to another program.
    case cacheHome = 3
    /// Most of what is in it is projects or somebody's data.
    case projects = 4
    /// It is a file in such a folder.
    case besideProjects = 5
    case store = 6
    /// It is the root, and a folder above it is a store.
    case partOfStore = 7
    case sources = 8
    /// It has a manifest that a profile knows.
    case knownProject = 9
    case credentials = 10
    case programs = 11
    case dependentFiles = 12
    /// A file of a plain folder whose name says that somebody has written it or relies on it.
    case personalFile = 13
    /// A file in a store of digests that has another kind of name.
    case strayFile = 14
    /// A file of a plain folder that begins like a database.
    case database = 15
    /// A program or a shared library that has arrived beside programs. No judgement stores it.
    case laterProgram = 16
  }

  package let kind: Kind
  /// The names that show it. That of a folder ends with a slash.
  package let signs: [String]
  /// No remedy is offered that would delete these.
  package var hasCredentials: Bool
  /// It lies in `~/.cache`, where the user's word about the root does not reach.
  package var isInCacheHome = false

  package init(_ kind: Kind, _ signs: [String] = [], hasCredentials: Bool = false) {
    self.kind = kind
    self.signs = signs
    self.hasCredentials = hasCredentials || kind == .credentials
  }

  /// Whether a tag inside can still make a cache. In somebody's data, only a profile can.
  var admitsCaches: Bool { kind == .unknown || kind == .cacheHome || kind == .projects }

  /// Whether it is about one file, and not about the folder around it.
  package var isAboutFile: Bool { [.personalFile, .strayFile, .database, .laterProgram].contains(kind) }

  /// Whether it stays only because nobody has named it.
  package var lacksOnlyWord: Bool { kind == .unknown || kind == .unknownWithState }

  package var isAboutSources: Bool { kind == .sources || kind == .knownProject }

  package var isAboutCode: Bool { isAboutSources || kind == .programs || kind == .projects }

  /// Completes "it stays because …".
  package var text: String {
    let reason =
      switch kind {
      case .unknown, .cacheHome: "nothing shows that it is a cache"
      case .unknownWithState: "nothing shows that it is a cache, and it has settings or a database"
      case .projects: "it holds mostly projects, packages or the data of programs"
      case .besideProjects: "it lies beside projects, packages or the data of programs"
      case .store: "it has a database, an index or settings"
      case .partOfStore: "a folder above it has a database or an index"
      case .sources, .knownProject: "it has the sources of a project"
      case .credentials: "it has credentials"
      case .programs: "it has installed programs or unpacked packages"
      case .dependentFiles: "its files may depend on each other"
      case .personalFile: "it looks like a source file, settings, a database or credentials"
      case .strayFile: "its name does not look like the hashes that name the files next to it"
      case .database: "it is a database"
      case .laterProgram: "it is a program or a shared library"
      }
    return signs.isEmpty ? reason : "\(reason) (\(signs.joined(separator: ", ")))"
  }

  /// One or two words for a table.
  package var label: String {
    switch kind {
    case .unknown, .unknownWithState, .cacheHome, .besideProjects, .dependentFiles: "unknown"
    case .personalFile, .strayFile: "unknown"
    case .store, .partOfStore, .database: hasCredentials ? "credentials" : "data"
    case .projects: "projects"
    case .sources, .knownProject: "sources"
    case .credentials: "credentials"
    case .programs, .laterProgram: "programs"
    }
  }
}

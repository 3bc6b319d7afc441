/// Why a folder or a file that no profile knows is kept.
package struct Doubt: Hashable, Sendable {
  package enum Kind: Sendable {
    /// Nothing shows what it is.
    case unknown
    /// `~/.cache`, where each name belongs to another program.
    case cacheHome
    /// Most of what is in it is projects or somebody's data.
    case projects
    /// It is a file in such a folder.
    case besideProjects
    case store
    /// It is the root, and a folder above it is a store.
    case partOfStore
    case sources
    /// It has a manifest that a profile knows.
    case knownProject
    case credentials
    case programs
    case dependentFiles
    /// A file of a plain folder whose name says that somebody has written it or relies on it.
    case personalFile
    /// A file in a store of digests that has another kind of name.
    case strayFile
  }

  package let kind: Kind
  /// The names that show it.
  package let evidence: String?

  package init(_ kind: Kind, _ evidence: String? = nil) {
    self.kind = kind
    self.evidence = evidence?.isEmpty == false ? evidence : nil
  }

  /// Whether a folder inside can still show that it is a cache. In somebody's data, only a profile can.
  var admitsCaches: Bool { kind == .unknown || kind == .cacheHome || kind == .projects }

  /// Completes "it stays because …".
  var text: String {
    let reason =
      switch kind {
      case .unknown, .cacheHome: "nothing shows that it is a cache"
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
      }
    return evidence.map { "\(reason) (\($0))" } ?? reason
  }

  /// The flag that lets it go.
  var remedy: String {
    switch kind {
    case .knownProject:
      """
      to clean unknown build output in a project, name that folder, such as PROJECT/build; naming the project with --set \
      tools=off can delete any of its files
      """
    case .personalFile, .strayFile, .cacheHome, .besideProjects:
      "to allow such single files to be deleted, give --unit file"
    default: "if a kept folder is a cache of independent files, name it and give --unit file"
    }
  }

  /// One or two words for a table.
  package var label: String {
    switch kind {
    case .unknown, .cacheHome, .besideProjects, .dependentFiles, .personalFile, .strayFile: "unknown"
    case .store, .partOfStore: "data"
    case .projects: "projects"
    case .sources, .knownProject: "sources"
    case .credentials: "credentials"
    case .programs: "programs"
    }
  }
}

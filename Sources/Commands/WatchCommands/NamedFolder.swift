import CommandSupport
import FolderCommands
import HostSupport

/// A folder or an engine on the command line of `leasehold watch`.
struct NamedFolder {
  /// What the watch opens. It has no links, unless there is a `divertedWatch`.
  private(set) var root: String
  /// The absolute path as it was typed; nil if that is the root.
  private(set) var link: String?
  /// The watch to which the user has agreed under this name, when the name led to another folder.
  private(set) var divertedWatch: LocalWatch?

  init(engine: String) { root = engine }

  /// Resolves the path. A link must not turn the restart of a known watch into a first start in another folder, which
  /// `--yes` would clean without a question.
  init(_ typed: String, among known: [LocalWatch]) {
    let names = FileAccess.absolute(typed).split(separator: "/").filter { $0 != "." }
    let absolute = "/" + names.joined(separator: "/")
    let target = resolvedPath(typed)
    root = target
    link = absolute == target ? nil : absolute
    let agreed = known.filter { $0[.agreed] != nil }
    // The working directory may have been entered through a link.
    let isSpelledOut = link == nil && typed.hasPrefix("/")
    let isAgreed = agreed.contains { $0.root == target || $0[.identity] == WatchPlaces.identity(of: target) }
    guard !isSpelledOut, !isAgreed else { return }
    for watch in agreed {
      let paths = [watch[.link], watch.root].compactMap(\.self).filter { $0 != target }
      guard let path = paths.first(where: { $0 == absolute || realPath($0) == target }) else { continue }
      root = path
      divertedWatch = watch
      return
    }
  }
}

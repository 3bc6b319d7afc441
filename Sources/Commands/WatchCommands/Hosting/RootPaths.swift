import CommandSupport
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Janitors
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import Primitives
import TextFormats

/// The paths of a cache's root, by the settings that its sidecar tells.
struct RootPaths: FolderPaths {
  private var folder: FolderSettings

  init?(_ facts: JSONValue) throws {
    guard case .text(let root)? = facts["root"] else { return nil }
    folder = FolderSettings(root: root)
    try folder.take(["unit", "layout", "tools"].compactMap { name in facts[name].map { (name, $0.plainText) } })
    folder.hasExplicitUnit = facts["unit-given"] != nil
    folder.takesEveryName = facts["unit-given"]?.plainText == FolderSettings.uploadsUnit
    folder.mayGroupSmallFolders = facts["small-folders"] != nil
    if facts["judged"] != nil { folder.judgement = FolderJudgement(.plain) }
  }

  func target(of argument: String, hasStar: Bool) throws -> EntryTarget? {
    guard let path = try path(of: argument) else { return nil }
    let isFolder = Self.isFolder("\(folder.root)/\(path)") || argument.hasSuffix("/")
    guard folder.layout == "{key}" else {
      let key =
        isFolder || hasStar
        ? nil : try? JanitorLayout(folder.layout).key(at: Array(path.utf8), in: FolderRoot(path: folder.root))
      if key == nil, EntryTarget.isExplicit(argument) {
        throw CommandFailure(
          "\(argument) is not the file of one entry in the layout \(folder.layout): give a key", code: .usage)
      }
      return key?.text.map(EntryTarget.key)
    }
    // Without access to the folder, a pin on the path still protects the entry that it lies in.
    let inner = hasStar ? Invocation.typedBytes(of: path).parentPath : Invocation.typedBytes(of: path)
    let finder = try? EntryFinder(FolderRoot(path: folder.root), FolderRules(folder), readsStamps: false)
    if let key = finder?.key(of: inner)?.pathText {
      return key == path ? .key(path) : .part(of: key)
    }
    return hasStar ? .prefix(String(path.dropLast())) : isFolder ? .prefix(path.isEmpty ? "" : path + "/") : .key(path)
  }

  private static func isFolder(_ path: String) -> Bool {
    access(Invocation.typedBytes(of: path + "/").map { CChar(truncatingIfNeeded: $0) } + [0], F_OK) == 0
  }

  /// The path below the root; nil if the argument is a key as it stands.
  private func path(of argument: String) throws -> String? {
    func exists(_ path: String) -> Bool {
      faccessat(AT_FDCWD, "\(folder.root)/\(path)", F_OK, AT_SYMLINK_NOFOLLOW) == 0
    }
    guard !argument.isEmpty else { return nil }
    let (fromHere, isPlain) = (
      folder.pathBelowRoot(argument, followsLink: true) ?? folder.pathBelowRoot(argument), folder.layout == "{key}"
    )
    let fromRoot = isPlain && !argument.hasPrefix("/") ? folder.pathBelowRoot("\(folder.root)/\(argument)") : nil
    if EntryTarget.isExplicit(argument) {
      guard fromHere == nil, isPlain else { return fromHere }
      throw CommandFailure("\(argument) is outside of the cache's folder \(folder.root)", code: .usage)
    }
    guard let fromHere, let fromRoot, folder.pathBelowRoot(argument) != fromRoot else { return fromHere ?? fromRoot }
    if exists(fromHere), exists(fromRoot) {
      throw CommandFailure(
        "\(argument) has two meanings here: write ./\(argument) or \(folder.root)/\(fromRoot)", code: .usage)
    }
    return !exists(fromRoot) && exists(Array(fromHere.utf8).parentPath.pathText) ? fromHere : fromRoot
  }
}

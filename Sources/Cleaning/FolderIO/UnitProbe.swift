import CFolders
import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Finds out whether a directory of a profile holds something that its tool cannot make again. Each reason completes "it stays
/// because …". A file that cannot be read counts against the deletion.
struct UnitProbe {
  private static let maxStampBytes = 4 << 20
  private static let maxPathFiles = 16
  /// Whole names, because a project may be called `lru-cache`.
  private static let cacheNames: Set<Substring> = [".cache", "cache", "caches"]
  /// Modification times that are closer than this were set together, as by a copy.
  private static let sameTimeMilliseconds: Int64 = 5_000

  let root: FolderRoot
  let folder: FolderPath
  let unit: Unit

  var reasonToKeep: String? { unit.keeps.lazy.compactMap(reason).first }

  var missingSource: String? {
    let hasSource = unit.sources.isEmpty || unit.sources.contains(where: isFound)
    return hasSource ? nil : "no project was found from which its tool could rebuild it"
  }

  /// Whether the folder may be a project that was built in place. A few foreign names do not make a folder with units one.
  func mayBeProject(hasUnits: Bool) -> Bool {
    unit.keeps.contains { keep in
      switch keep {
      case .ifHas, .ifFile: reason(keep) != nil
      case .ifOtherThan, .ifOlderThan: !hasUnits && reason(keep) != nil
      case .always, .unlessHas, .ifCloneChanged, .ifInstalled, .ifScriptHasCommands: false
      case .ifNotDownloaded, .ifPackageUnlisted, .ifHidesPackage: false
      }
    }
  }

  private func reason(_ keep: Unit.Keep) -> String? {
    switch keep {
    case .always(let reason): reason
    case .ifHas(let sign):
      root.has(sign, in: folder) ? "it has \(sign), so its tool may not be able to rebuild it" : nil
    case .unlessHas(let signs):
      signs.contains { root.has($0, in: folder) }
        ? nil : "its project is not beside the build folder, and may link to it"
    case .ifOtherThan(let patterns): foreignNames(besides: patterns).min(by: precedes).map(Self.foreign)
    case .ifNotDownloaded(let list, let patterns):
      namesNotDownloaded(listedIn: list, besides: patterns).min(by: precedes).map(Self.foreign)
    case .ifPackageUnlisted(let list, let before, let after):
      NodeModules(root: root, folder: folder).unlistedPackage(in: list, before: before, after: after).map(Self.foreign)
    case .ifHidesPackage:
      NodeModules(root: root, folder: folder).hidingPackage.map {
        "Node would load \($0.pathText) from the node_modules of a project above it instead"
      }
    case .ifOlderThan(let stamp, let patterns):
      nameOlder(than: stamp, besides: patterns).map { "\($0.pathText) in it is older than the first build" }
    case .ifCloneChanged(let pattern):
      paths(pattern).first { CloneProbe(root: root, clone: $0).isChanged }.map {
        "the clone \(FolderPath($0.dropFirst(folder.count + 1)).pathText) in it has edits or commits of its own"
      }
    case .ifInstalled: RootGuard.isAmongPrograms(absolutePath) ? "it lies among installed programs, which need it" : nil
    case .ifScriptHasCommands(let name):
      content(of: inner(name)).map(Self.hasCommands) == false ? nil : "its script \(name) has been edited"
    case .ifFile(let name, let text):
      mentions(text, in: name) ? "its \(name) shows that its tool may not be able to rebuild it" : nil
    }
  }

  private func isFound(_ source: Unit.Source) -> Bool {
    switch source {
    case .sign(let sign): return root.has(sign, in: folder)
    case .inCache:
      return absolutePath.lowercased().split(separator: "/").dropLast().contains(where: Self.cacheNames.contains)
    case .pathIn(let pattern, let prefix):
      let contents = paths(pattern).prefix(Self.maxPathFiles).lazy.compactMap(content)
      return contents.contains { Self.paths(in: $0, after: prefix).contains { access($0.cString, F_OK) == 0 } }
    }
  }

  /// A path may end with its line, at a quote or at a space.
  private static func paths(in content: [UInt8], after prefix: String) -> [FolderPath] {
    guard let start = content.firstRange(of: Array(prefix.utf8) + [slash])?.upperBound else { return [] }
    let line = content[(start - 1)...].prefix { $0 >= UInt8(ascii: " ") }
    return [line, line.prefix { $0 != UInt8(ascii: "\"") }, line.prefix { $0 != UInt8(ascii: " ") }].map {
      FolderPath($0)
    }
  }

  // MARK: Names

  private static func foreign(_ name: FolderPath) -> String {
    "its tool has not made \(name.pathText) in the same folder"
  }

  private func precedes(_ one: FolderPath, _ other: FolderPath) -> Bool { one.lexicographicallyPrecedes(other) }

  /// An empty folder holds nothing that could be lost.
  private func foreignNames(besides patterns: [String]) -> [FolderPath] {
    root.names(in: folder).filter { name in
      let path = folder.appending(name: name)
      if name.starts(with: FolderRules.ownPrefix.utf8) || patterns.contains(where: { fits(name, $0) }) { return false }
      return (try? root.status(path))?.isFolder != true || !root.names(in: path).isEmpty
    }
  }

  private func fits(_ name: FolderPath, _ pattern: String) -> Bool {
    let first = pattern.utf8.prefix { $0 != slash }
    guard FolderRoot.name(name[...], fits: first) else { return false }
    let rest = FolderPath(pattern.utf8.dropFirst(first.count + 1))
    return rest.isEmpty || !root.paths(matching: rest, in: folder.appending(name: name)).isEmpty
  }

  /// A line of the list begins with `NAME>`.
  private func namesNotDownloaded(listedIn list: String, besides patterns: [String]) -> [FolderPath] {
    let lines = (content(of: inner(list)) ?? []).split(separator: UInt8(ascii: "\n"))
    let downloads = lines.map { FolderPath($0.prefix { $0 != UInt8(ascii: ">") }) }
    return foreignNames(besides: patterns).filter { name in
      !downloads.contains { $0 == name || Self.isSnapshot(name, copiedFrom: $0) }
    }
  }

  /// Maven copies `app-1-20240101.120000-3.jar` to `app-1-SNAPSHOT.jar`.
  private static func isSnapshot(_ name: FolderPath, copiedFrom download: FolderPath) -> Bool {
    guard let word = name.ranges(of: Array("SNAPSHOT".utf8)).last else { return false }
    let start = name[..<word.lowerBound]
    let end = name[word.upperBound...]
    guard FolderRoot.name(download[...], fits: start + [FolderRoot.star] + end) else { return false }
    return download.dropFirst(start.count).dropLast(end.count).allSatisfy("0123456789.-".utf8.contains)
  }

  /// A copy keeps the modification times, but makes its files in any order.
  private func nameOlder(than stampPattern: String, besides patterns: [String]) -> FolderPath? {
    guard let stamp = paths(stampPattern).compactMap(times).min(by: { $0.modified < $1.modified }) else { return nil }
    let isCopy = stamp.born > stamp.modified + Self.sameTimeMilliseconds
    let older = foreignNames(besides: patterns).filter { name in
      guard let own = times(of: folder.appending(name: name)) else { return false }
      if own.modified < stamp.modified - Self.sameTimeMilliseconds { return true }
      let isWrittenLater = own.modified > stamp.modified + Self.sameTimeMilliseconds
      return own.born < stamp.born && !(isCopy && isWrittenLater)
    }
    return older.min(by: precedes)
  }

  /// Where the file system records no birth, the last write stands for it.
  private func times(of path: FolderPath) -> (modified: Int64, born: Int64)? {
    guard let status = try? root.status(path), status.isFile || status.isFolder else { return nil }
    let born = leasehold_birth(FolderPath(root.path.utf8).appending(name: path).cString)
    return (status.times.modified, born > 0 ? born : status.times.modified)
  }

  // MARK: Contents

  private var absolutePath: String { resolvedPath(root.shown(folder)) }
  private func inner(_ path: String) -> FolderPath { folder.appending(name: path.utf8) }
  private func paths(_ pattern: String) -> [FolderPath] { root.paths(matching: FolderPath(pattern.utf8), in: folder) }

  /// Empty for a missing file, and nil for one that cannot be read.
  private func content(of path: FolderPath) -> [UInt8]? {
    do { return try root.head(of: path, maxBytes: Self.maxStampBytes) } catch { return error.isAbsence ? [] : nil }
  }

  private func mentions(_ text: String, in name: String) -> Bool {
    guard let content = content(of: inner(name))?.filter({ $0 != UInt8(ascii: "\r") }) else { return true }
    let texts = Set([root.shown(folder), absolutePath].map { text.replacing("{self}", with: $0) })
    return texts.contains { content.contains(Array($0.utf8)) }
  }

  private static func hasCommands(_ script: [UInt8]) -> Bool {
    script.split(separator: UInt8(ascii: "\n")).contains { line in
      let first = line.first { $0 > UInt8(ascii: " ") }
      return first != nil && first != UInt8(ascii: "#")
    }
  }
}

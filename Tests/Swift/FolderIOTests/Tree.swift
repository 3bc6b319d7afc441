import FolderCore
import FolderIO
import Foundation
import Testing

/// A real folder, which a shell script fills. `f PATH…` writes files, and `tag FOLDER` a valid cache tag.
final class Tree {
  private let top = FileManager.default.temporaryDirectory.resolvingSymlinksInPath().appending(path: "tree-\(UUID())")
  /// The rules look three folders up for the index of a store. They must not find the databases of other tests there.
  var path: String { top.path + "/x/y/tree" }

  init(_ script: String) throws {
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    try run(script)
  }

  deinit { try? FileManager.default.removeItem(at: top) }

  func run(_ script: String) throws {
    let helpers = """
      cd "$0"; f() { for p; do mkdir -p "$(dirname "$p")"; echo data >"$p"; done; }
      tag() { mkdir -p "$1"; echo '\(FolderRules.cacheTagSignature)' >"$1/CACHEDIR.TAG"; }

      """
    let arguments = ["sh", "-ec", helpers + script, path].map { (text: String) in strdup(text) }
    defer { for argument in arguments { free(argument) } }
    var (child, status): (pid_t, Int32) = (0, -1)
    try #require(posix_spawn(&child, "/bin/sh", nil, nil, arguments + [nil], environ) == 0)
    while waitpid(child, &status, 0) < 0, errno == EINTR {}
    try #require(status == 0, "\(script)")
  }

  func settings(_ unit: String? = nil, below: String = "") throws -> FolderSettings {
    var settings = FolderSettings(root: path + below)
    try settings.take(unit.map { [("unit", $0)] } ?? [])
    return settings
  }

  func walk(_ unit: String? = nil, after: String = "") throws -> [FolderEntry] {
    let walk = FolderWalk(try FolderRoot(path: path), FolderRules(try settings(unit)))
    walk.sortedAfter = Array(after.utf8)
    return walk.filter { $0.protection != .notAnEntry }
  }

  func protections(_ unit: String? = nil) throws -> [String: Protection?] {
    Dictionary(uniqueKeysWithValues: try walk(unit).map { ($0.path.pathText, $0.protection) })
  }
}

import CommandSupport
import FolderCore
import Primitives

/// Writes a remedy as the user's own command line, with the folder and the flags that the remedy needs.
package struct RemedyCommand: Sendable {
  private let subcommand: String
  private let root: String
  /// Each flag with its value.
  private let flags: [[String]]

  package init(_ subcommand: String, root: String, flags: [[String]]) {
    self.subcommand = subcommand
    self.root = root
    self.flags = flags
  }

  package func text(of remedy: Remedy) -> String {
    let folder = remedy.folder.isEmpty ? root : "\(root)/\(remedy.folder.pathText)"
    let kept = flags.filter { $0[0] != "--unit" }.compactMap {
      remedy.folder.isEmpty ? $0 : flag($0, forSubfolder: folder)
    }
    let words = [Invocation.programName, subcommand, folder] + remedy.flags + kept.joined()
    return words.map(\.shellWord).joined(separator: " ")
  }

  /// A path that is relative to the root must protect the same files when another folder is named.
  private func flag(_ flag: [String], forSubfolder folder: String) -> [String]? {
    guard !["--only", "--cache", "--data-dir"].contains(flag[0]) else { return nil }
    let name = flag[0] == "--set" ? "--" + flag[1].prefix { $0 != "=" } : flag[0]
    guard name == "--exclude" else { return flag }
    let value = flag[0] == "--set" ? flag[1].drop { $0 != "=" }.dropFirst() : flag[1][...]
    let patterns = flag[0] == "--set" ? value.split(separator: "+").map(String.init) : [flag[1]]
    return patterns.flatMap(FolderSettings(root: root).patterns(ofExclusion:)).flatMap { pattern in
      guard pattern.dropLast().contains("/") else { return [name, pattern] }
      let path = root + (pattern.hasPrefix("/") ? "" : "/") + pattern
      if path.path(below: folder) != nil { return [name, path] }
      // The wildcard may stand for the named folder, so the last name protects at any depth.
      return pattern.contains("*") ? [name, FolderPath(path.utf8).names.last?.pathText ?? "*"] : []
    }
  }
}

import FolderCore
import Glibc
import Primitives
import SystemCalls

extension FolderSettings {
  /// Where a path from a shell leads, below the root; nil if it leads elsewhere. A link at its end is followed only if
  /// `followsLink` is set, or if the link itself is outside.
  package func pathBelowRoot(_ text: String, followsLink: Bool = false) -> String? {
    var (text, root) = (text, resolvedPath(root))
    if text.hasPrefix("~/"), let home = getenv("HOME") { text = String(cString: home) + text.dropFirst() }
    let target = resolvedPath(text).path(below: root)
    guard !followsLink, !text.hasSuffix("/"), let name = text.split(separator: "/").last, name != ".", name != ".."
    else { return target }
    return "\(resolvedPath(String(text[..<name.startIndex])))/\(name)".path(below: root) ?? target
  }

  /// Adds what each `exclude` means as a path. Every reading protects its files.
  package mutating func anchorExcludedPaths() {
    for pattern in excluded.flatMap(patterns(ofExclusion:)) where !excluded.contains(pattern) {
      excluded.append(pattern)
    }
  }

  /// The text itself, and what it means as a path: an absolute one, or one from the working directory or from the root.
  package func patterns(ofExclusion text: String) -> [String] {
    guard text.contains("/") || text == "." || text == ".." else { return [text] }
    let paths = [text, "\(root)/\(text)"].flatMap { [pathBelowRoot($0), pathBelowRoot($0, followsLink: true)] }
    return [text] + paths.compactMap(\.self).map { $0.isEmpty ? "*" : "/" + $0 }
  }
}

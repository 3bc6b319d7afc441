import Foundation

/// The repository for the style tests: the files that git would track, without build products.
struct SourceTree {
  struct File: Sendable {
    /// Relative to the repository's root.
    var path: String
    var text: String

    var lines: [Substring] { text.split(separator: "\n", omittingEmptySubsequences: false) }
    /// The target's name, from `Sources/PRODUCT/NAME/…` or `Tests/Swift/NAME/…`. The two programs have no product.
    var target: String {
      String(path.split(separator: "/")[["leasehold", "leasehold-lite"].contains(product) ? 1 : 2])
    }
    var product: String { String(path.split(separator: "/")[1]) }
    var isSource: Bool { path.hasPrefix("Sources/") }
  }

  static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent()
    .deletingLastPathComponent()

  /// All text files, except paths with a part that begins with `.build` or `.git` and Python's caches.
  static let texts: [File] = {
    var files: [File] = []
    let enumerator = FileManager.default.enumerator(at: root, includingPropertiesForKeys: [.isRegularFileKey])
    while let url = enumerator?.nextObject() as? URL {
      let path = String(url.path.dropFirst(root.path.count).drop { $0 == "/" })
      if path.hasPrefix(".build") || path.contains("/.build") || path == ".git"
        || url.lastPathComponent == "__pycache__"
      {
        enumerator?.skipDescendants()
        continue
      }
      guard let data = FileManager.default.contents(atPath: url.path), let text = String(bytes: data, encoding: .utf8)
      else { continue }
      files.append(File(path: path, text: text))
    }
    return files.sorted { $0.path < $1.path }
  }()

  /// Swift files that are not generated.
  static let swift = texts.filter {
    ($0.path.hasPrefix("Sources/") || $0.path.hasPrefix("Tests/")) && $0.path.hasSuffix(".swift")
      && !$0.path.contains("/Generated/")
  }
}

extension StringProtocol {
  /// A quick search, which spares regular expressions most lines.
  func has(_ text: String) -> Bool {
    var text = text
    return text.withUTF8 { text in utf8.withContiguousStorageIfAvailable { $0.has(text) } } ?? contains(text)
  }

  func has(anyOf texts: [String]) -> Bool { texts.contains { has($0) } }

  /// Whether `name` occurs as a whole word, not as part of a longer name. `name` may end in a parenthesis.
  func containsWord(_ name: String) -> Bool {
    guard has(name) else { return false }
    var rest = self[...]
    while let range = rest.firstRange(of: name) {
      let before = range.lowerBound == startIndex ? " " : self[index(before: range.lowerBound)]
      let after = range.upperBound == endIndex || name.hasSuffix("(") ? " " : self[range.upperBound]
      let isPart = { (character: Character) in character.isLetter || character.isNumber || character == "_" }
      if !isPart(before), !isPart(after) { return true }
      rest = self[range.upperBound...]
    }
    return false
  }
}

extension UnsafeBufferPointer<UInt8> {
  fileprivate func has(_ text: Self) -> Bool {
    guard let start = baseAddress, let wanted = text.baseAddress, let first = text.first else { return false }
    var offset = 0
    while offset + text.count <= count {
      guard let found = memchr(start + offset, Int32(first), count - text.count + 1 - offset) else { return false }
      if memcmp(found, wanted, text.count) == 0 { return true }
      offset = UnsafeRawPointer(found) - UnsafeRawPointer(start) + 1
    }
    return false
  }
}

import FolderCore
import Glibc

/// A folder that exists only as a list of paths. In a path, `#` stands for a digest, and `{1..9}` for each of these numbers.
struct ListedFolder: FolderContent {
  var name = "root"
  /// The paths of the files below it.
  let files: [String]
  var isCacheHome = false
  let rules: FolderRules

  static func expand(_ words: String) -> [String] {
    words.split(whereSeparator: \.isWhitespace).flatMap { word -> [String] in
      guard let range = word.firstMatch(of: /\{(\d+)\.\.(\d+)\}/) else { return [withDigest(word, of: 0)] }
      return (Int(range.1)!...Int(range.2)!).map { withDigest(word.replacing(range.0, with: "\($0)"), of: $0) }
    }
  }

  private static func withDigest(_ word: Substring, of number: Int) -> String {
    String(word.replacing("#", with: String(repeating: "5e", count: 16) + String(0x1000 + number, radix: 16)))
  }

  private var ownFiles: [String] { files.filter { !$0.contains("/") } }

  private var subfolders: [ListedFolder] {
    let inner = Dictionary(grouping: files.filter { $0.contains("/") }) { String($0.prefix { $0 != "/" }) }
    return inner.sorted { $0.key < $1.key }.map { name, paths in
      ListedFolder(name: name, files: paths.map { String($0.dropFirst(name.count + 1)) }, rules: rules)
    }
  }

  func has(_ sign: String) -> Bool { sign == "=\(name)" || files.contains { $0 == sign || $0.hasPrefix("\(sign)/") } }

  func hasFile(_ name: String, beginningWith text: String) -> Bool { false }

  func sample(_ extent: FolderSample.Extent) -> FolderSample {
    var sample = FolderSample(name: name.utf8)
    sample.isTagged = extent != .names && has(FolderRules.cacheTag)
    for file in ownFiles { Array(file.utf8).withUnsafeBufferPointer { sample.addFile(named: $0, rules) } }
    for folder in subfolders {
      let kind = Array(folder.name.utf8).withUnsafeBufferPointer { sample.addFolder(named: $0) }
      guard extent == .tree, kind.isTelling || !folder.name.hasPrefix(".") else { continue }
      var checkout = FolderSample(name: folder.name.utf8)
      checkout.identity = .checkout
      sample.subfolders.append(FolderRules.isCheckout(folder.has) ? checkout : folder.sample(.tree))
    }
    return sample
  }

  /// The key of the entry that each file belongs to; nil if it stays.
  func keys(at path: FolderPath = [], in above: FolderRules.Role = .open) -> [String: String?] {
    let role = rules.role(ofFolder: path, in: above, self)
    var keys: [String: String?] = [:]
    for name in ownFiles {
      let file = path.appending(name: name.utf8)
      let own = rules.role(ofFile: file, in: role)
      keys[file.pathText] = .some(own.protection == nil ? (own.membership?.key ?? file).pathText : nil)
    }
    for folder in subfolders {
      keys.merge(folder.keys(at: path.appending(name: folder.name.utf8), in: role)) { first, _ in first }
    }
    return keys
  }
}

extension FolderRules {
  /// The settings as in a `--cache`.
  convenience init(_ text: String, isJob: Bool = false, judgement: FolderJudgement? = nil) throws {
    var settings = try FolderSettings(text)
    settings.seesOnlyOpens = isJob
    settings.mayGroupSmallFolders = true
    settings.judgement = judgement
    self.init(settings) { fnmatch($0, $1, 0) == 0 }
  }
}

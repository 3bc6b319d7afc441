import CLinux
import CommandSupport
import EngineAPI
import FolderCommands
import FolderCore
import FolderIO
import HostSupport
import SidecarCore

/// Finds the data directory of each folder of a `leasehold watch`, or chooses a new one.
struct WatchPlaces {
  /// The flags of these names.
  let cache: String?
  let dataDirectory: String?

  /// The watches of earlier starts that these flags may mean.
  var known: [LocalWatch] {
    guard let given = dataDirectory.map(FileAccess.absolute) else { return LocalWatch.all }
    let name = cache ?? WatchFlags.cacheName(of: LocalWatch(cache: "", dataDirectory: given))
    return (name.map { [LocalWatch(cache: $0, dataDirectory: given)] } ?? []) + LocalWatch.all(in: given)
  }

  func watches(of folders: [NamedFolder]) throws -> [LocalWatch] {
    let roots = folders.map(\.root)
    if folders.count == 1, let diverted = folders[0].divertedWatch { return [diverted] }
    let given = dataDirectory.map(FileAccess.absolute)
    if let given, roots.count == 1 {
      let former = LocalWatch(cache: "", dataDirectory: given)
      return [
        try checked(
          LocalWatch(cache: cache ?? WatchFlags.cacheName(of: former) ?? Self.name(roots[0]), dataDirectory: given),
          roots[0])
      ]
    }
    guard let place = given ?? LocalWatch.usualPlace else {
      throw CommandFailure(
        "this user has no home folder for Leasehold's data: name a folder with --data-dir", code: .usage)
    }
    func watch(_ name: String) -> LocalWatch { LocalWatch(cache: name, dataDirectory: "\(place)/\(name)") }
    if let cache { return [try checked(watch(cache), roots[0])] }
    return folders.reduce(into: []) { chosen, folder in
      if let diverted = folder.divertedWatch { return chosen.append(diverted) }
      let root = folder.root
      let (taken, usual) = (chosen.map(\.cache), Self.name(root))
      let known = ([watch(usual)] + LocalWatch.all(in: place)).filter { !taken.contains($0.cache) }
      let moved = known.filter { Self.mayHaveMoved($0, to: root) }
      var own =
        known.first { $0.root == root } ?? moved.first { $0[.identity] == Self.identity(of: root) }
        ?? moved.first { $0.cache == usual }
      var number = 0
      while own == nil {
        let name =
          number < 2 ? Self.name(root, parts: number + 1) : "\(usual.prefix(CachePolicy.maxNameBytes / 2))-\(number)"
        if !taken.contains(name), watch(name).root == nil { own = watch(name) }
        number += 1
      }
      chosen += own.map { [$0] } ?? []
    }
  }

  private func checked(_ watch: LocalWatch, _ root: String) throws -> LocalWatch {
    guard let other = watch.root, other != root, !Self.mayHaveMoved(watch, to: root) else { return watch }
    throw CommandFailure(
      "\(watch.dataDirectory) has the data of \(other): choose another --cache or --data-dir, or remove that data")
  }

  /// The trash moves with its folder.
  private static func mayHaveMoved(_ watch: LocalWatch, to root: String) -> Bool {
    guard let former = watch.root, RootGuard.hasBeenKept(root) else { return false }
    return !RootGuard.hasBeenKept(former) || realPath(former) == root
  }

  /// Stays the same when the folder moves within its file system.
  static func identity(of root: String) -> String {
    var (inode, birth): (UInt64, UInt64) = (0, 0)
    return leasehold_file_birth(root, &inode, &birth) == 0 ? "\(inode) \(birth)" : root
  }

  /// The last names of the path, with what a cache's name may have.
  private static func name(_ root: String, parts: Int = 1) -> String {
    let isSocket = root.hasPrefix(EngineAddress.scheme) && root.hasSuffix(".sock")
    let last = root.dropLast(isSocket ? ".sock".count : 0).split(separator: "/").suffix(parts).map {
      $0.drop { $0 == "." }
    }.joined(separator: "-")
    let name = String(last.map(plainLetter).prefix(CachePolicy.maxNameBytes))
    return name.contains { $0.isLetter || $0.isNumber } ? name : "cache"
  }

  /// A letter loses its accent, and any other character that a name may not have becomes `_`.
  private static func plainLetter(_ character: Character) -> Character {
    if character.isASCII {
      return character.isLetter || character.isNumber || ".-".contains(character) ? character : "_"
    }
    // `LATIN SMALL LETTER E WITH ACUTE`
    let words = character.unicodeScalars.first?.properties.name?.split(separator: " ") ?? []
    guard words.count > 3, words[0] == "LATIN", words[3].count == 1 else { return "_" }
    return Character(words[1] == "SMALL" ? words[3].lowercased() : String(words[3]))
  }
}

import FolderCore
import FolderIO
import Glibc
import SystemCalls
import ToolProfiles

/// The folders that `scan` looks at when the user names none. All exist, and have no link in their paths.
struct UsualPlaces {
  private static let defaults: [Substring: String] = [
    "$XDG_CACHE_HOME": "~/.cache", "$XDG_DATA_HOME": "~/.local/share",
  ]

  let cacheHome: String?
  /// The places of the profiles, without those inside the cache home or inside another.
  let ofTools: [String]
  /// The other folders in the data home, and the other hidden folders of the home.
  let others: [String]

  init() {
    let cacheHome = Self.expand("$XDG_CACHE_HOME")
    let all = Set(Profile.all.flatMap(\.places).compactMap(Self.expand))
    let ofTools = all.filter { place in
      let isInCacheHome = cacheHome.flatMap(place.path(below:)) != nil
      return !isInCacheHome && !all.contains { $0 != place && place.path(below: $0) != nil }
    }
    let covered = ofTools.union([cacheHome].compactMap(\.self))
    let hidden = Self.subfolders(of: "~").filter { $0.name.hasPrefix(".") && $0.name != ".local" }
    let local = Self.subfolders(of: "~/.local").filter { $0.name != "share" }
    let candidates = (hidden + local + Self.subfolders(of: "$XDG_DATA_HOME")).map(\.path)
    self.cacheHome = cacheHome
    self.ofTools = ofTools.sorted()
    others = Set(candidates).filter { folder in !covered.contains { folder.path(below: $0) != nil } }.sorted()
  }

  var all: [String] { ofTools + others + [cacheHome].compactMap(\.self) }

  /// Nil if the variable is not set, or the folder does not exist.
  private static func expand(_ place: String) -> String? {
    let first = place.prefix { $0 != "/" }
    guard first == "~" || first.hasPrefix("$") else { return realPath(place) }
    let value = getenv(first == "~" ? "HOME" : String(first.dropFirst())).map { String(cString: $0) }
    let start = value?.isEmpty == false ? value : defaults[first].flatMap(expand)
    return start.flatMap { realPath($0 + place.dropFirst(first.count)) }
  }

  /// A link may lead anywhere, so it is not followed.
  private static func subfolders(of place: String) -> [(name: String, path: String)] {
    guard let path = expand(place), let root = try? FolderRoot(path: path) else { return [] }
    let names = root.names(in: []).filter { (try? root.status($0))?.isFolder == true }
    return names.map { ($0.pathText, root.shown($0)) }
  }
}

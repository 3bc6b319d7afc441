import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls
import ToolProfiles

/// The folders that `scan` looks at when the user names none. All exist, and have no link in their paths.
struct UsualPlaces {
  private static let defaults: [Substring: String] = [
    "$XDG_CACHE_HOME": "~/.cache", "$XDG_DATA_HOME": "~/.local/share", "$XDG_CONFIG_HOME": "~/.config",
  ]
  private static let maxSettingsBytes = 1 << 20

  let cacheHome: String?
  /// The places of the profiles, without those inside the cache home or inside another.
  let ofTools: [String]
  /// The folders of plain blobs that the settings of a tool name, with the name of that tool.
  private(set) var plainCaches: [String: String] = [:]
  /// The other folders in the data home, and the other hidden folders of the home.
  let others: [String]

  /// `runners` are the folders of CI runners, which count as places of tools.
  init(runners: [String]) {
    let cacheHome = Self.expand("$XDG_CACHE_HOME").first
    for profile in Profile.all {
      for setting in profile.placeSettings {
        guard let sign = setting.signOfPlainCache else { continue }
        for place in Self.places(by: setting).flatMap(Self.expand) where realPath("\(place)/\(sign)") != nil {
          plainCaches[place] = profile.name
        }
      }
    }
    let configured = Profile.all.flatMap(\.placeSettings).filter { $0.signOfPlainCache == nil }.flatMap(Self.places)
    let all = Set((Profile.all.flatMap(\.places) + configured).flatMap(Self.expand) + runners)
    let ofTools = all.filter { place in
      let isInCacheHome = cacheHome.flatMap(place.path(below:)) != nil
      return !isInCacheHome && !all.contains { $0 != place && place.path(below: $0) != nil }
    }
    plainCaches = plainCaches.filter { $0.key != cacheHome && !ofTools.contains($0.key) }
    let covered = ofTools.union([cacheHome].compactMap(\.self)).union(plainCaches.keys)
    let hidden = Self.subfolders(of: "~").filter { $0.name.hasPrefix(".") && $0.name != ".local" }
    let local = Self.subfolders(of: "~/.local").filter { $0.name != "share" }
    let candidates = (hidden + local + Self.subfolders(of: "$XDG_DATA_HOME")).map(\.path)
    self.cacheHome = cacheHome
    self.ofTools = ofTools.sorted()
    others = Set(candidates).filter { folder in !covered.contains { folder.path(below: $0) != nil } }.sorted()
  }

  var all: [String] { ofTools + others + plainCaches.keys + [cacheHome].compactMap(\.self) }

  /// The existing paths that a place stands for. A variable may have a list, or one path with a comma in it.
  private static func expand(_ place: String) -> [String] {
    let first = place.prefix { $0 != "/" }
    guard first == "~" || first.hasPrefix("$") else {
      return place.hasPrefix("/") ? [realPath(place)].compactMap(\.self) : []
    }
    let name = first == "~" ? "HOME" : String(first.filter { !"${}".contains($0) })
    let value = getenv(name).map { String(cString: $0) } ?? ""
    let starts = value.isEmpty ? defaults[first].map(expand) ?? [] : members(ofList: value)
    return starts.compactMap { realPath($0 + place.dropFirst(first.count)) }
  }

  private static func members(ofList text: String) -> [String] {
    guard realPath(text) == nil else { return [text] }
    return text.split { $0 == ":" || $0 == "," }.map { String($0.drop(while: \.isWhitespace)) }
  }

  /// The places that the tool's settings name. A file that cannot be read names none, as the tool would tell its user.
  private static func places(by setting: PlaceSetting) -> [String] {
    let texts = setting.files.flatMap(expand).compactMap { try? WholeFile.text($0, maxBytes: maxSettingsBytes) }
    let lines = texts.flatMap { $0.split(whereSeparator: \.isNewline) }
    return lines.compactMap { setting.value(in: $0) }.flatMap(members(ofList:)).map { $0 + setting.suffix }
  }

  /// A link may lead anywhere, so it is not followed.
  static func subfolders(of place: String) -> [(name: String, path: String)] {
    guard let path = expand(place).first, let root = try? FolderRoot(path: path) else { return [] }
    let names = root.names(in: []).filter { (try? root.status($0))?.isFolder == true }
    return names.map { ($0.pathText, root.shown($0)) }
  }
}

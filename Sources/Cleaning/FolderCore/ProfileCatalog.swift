import ToolProfiles

/// The profiles in force, with the tables that are derived from them.
package final class ProfileCatalog: Sendable {
  /// One list of paths that shows a layout.
  private struct Signs {
    let paths: [String]
    let profile: Int
    let layout: Int
  }

  package static let all = ProfileCatalog(Profile.all)
  package static let runners = ProfileCatalog(Profile.all.filter(\.isRunner))

  package let manifests: [String]
  /// The last names of all signs and markers. When one arrives, a folder above it may have become a tool's.
  let decisiveNames: Set<String>
  let programFiles: ProgramFiles
  let fileNames: FileNames
  let looseUnits: LooseUnits
  private let profiles: [Profile]
  private let signs: [Signs]
  private let firstSigns: [String]

  package init(_ profiles: [Profile]) {
    var signs: [Signs] = []
    for (profileIndex, profile) in profiles.enumerated() {
      for (layoutIndex, layout) in profile.layouts.enumerated() {
        signs += layout.signs.map { Signs(paths: $0, profile: profileIndex, layout: layoutIndex) }
      }
    }
    let units = profiles.flatMap(\.layouts).flatMap(\.units)
    let markers = units.compactMap(\.marker) + units.flatMap(\.signs)
    self.profiles = profiles
    self.signs = signs
    firstSigns = Array(Set(signs.map(\.paths[0])))
    manifests = Array(Set(profiles.flatMap(\.manifests)))
    let decisivePaths = manifests + signs.flatMap(\.paths) + markers
    decisiveNames = Set(decisivePaths.map { FolderPath(FolderPath($0.utf8).lastName).pathText })
    programFiles = ProgramFiles(profiles.map(\.ownFiles))
    fileNames = FileNames(manifests: manifests)
    looseUnits = LooseUnits(profiles.compactMap(\.looseUnit))
  }

  package func only(_ name: String) -> ProfileCatalog { ProfileCatalog(profiles.filter { $0.name == name }) }

  /// The first layout that a folder fits. `has` says whether the folder has a sign.
  func layout(has: (String) -> Bool) -> (profile: Profile, layout: Layout)? {
    // Nearly always, no list has even its first sign.
    guard firstSigns.contains(where: has) else { return nil }
    guard let found = signs.first(where: { $0.paths.allSatisfy(has) }) else { return nil }
    let profile = profiles[found.profile]
    return (profile, profile.layouts[found.layout])
  }
}

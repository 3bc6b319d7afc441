import ToolProfiles

/// The entry that a path belongs to, if that is more than one plain file.
package final class Membership: Sendable, Equatable {
  package let key: FolderPath
  /// Both are nil for a directory that no profile has named. A loose unit has no tool's folder.
  package let tool: ToolFolder?
  package let unit: Unit?
  /// The place of this part in the order of deletion.
  package let rank: Int
  /// It is a few files in a plain folder that go together: see `PlainFolder.smallFolderFiles`.
  package let isSmallFolder: Bool
  /// The paths that the parts of a `Profile.looseUnit` have if they exist. Empty for any other entry.
  package let looseParts: [FolderPath]

  package init(smallFolder key: FolderPath) {
    self.key = key
    tool = nil
    unit = nil
    rank = 0
    isSmallFolder = true
    looseParts = []
  }

  init(looseParts: [FolderPath], of unit: Unit, rank: Int) {
    key = looseParts[0]
    tool = nil
    self.unit = unit
    self.rank = rank
    isSmallFolder = false
    self.looseParts = looseParts
  }

  package init(_ key: FolderPath, tool: ToolFolder? = nil, unit: Unit? = nil, rank: Int = 0) {
    (self.key, self.tool, self.unit, self.rank) = (key, tool, unit, rank)
    isSmallFolder = false
    looseParts = []
  }

  package static func == (one: Membership, other: Membership) -> Bool { one.key == other.key && one.tool == other.tool }

  package var isLoose: Bool { !looseParts.isEmpty }
  package var isBuildFolder: Bool { key == tool?.path }
  /// The build folder in which this is a unit, if that folder can be an entry too.
  package var enclosingBuildFolder: FolderPath? { isBuildFolder ? nil : tool?.whole?.key }
  /// Whether a walk meets the entry in several places.
  package var isScattered: Bool { isBuildFolder ? tool?.layout.units.isEmpty == false : unit?.isScattered == true }
  package var isScatteredBuildFolder: Bool { isBuildFolder && isScattered }

  /// Whether a profile has made it an entry of a CI runner.
  package var isOfRunner: Bool { unit?.jobPart != nil }
  /// Whether a job may work in it or need it. That also holds for a directory that no profile knows.
  package var mayBeOfJob: Bool { isOfRunner || unit == nil && !isSmallFolder }

  /// Whether the tool reads this file without using the entry.
  package func isReadIdly(_ path: FolderPath) -> Bool {
    unit?.idleReads.contains { path.suffix($0.utf8.count).elementsEqual($0.utf8) } == true
  }

  /// The lock files. They may be above the root, and their last names may have a `*`.
  package var locks: [FolderPath] {
    guard let tool, let unit else { return [] }
    let captures = unit.keyPattern?.captures(in: tool.inner(key)) ?? [:]
    return unit.locks.map { tool.outer($0.starred(with: captures)) }
  }
}

/// A folder that a profile has recognised. It may be the root, lie below it, or contain it.
package final class ToolFolder: Sendable, Equatable {
  /// What the layout's `record` says, as paths in the folder.
  package struct Recorded: Sendable {
    /// The tool can make or fetch these again, and all below them.
    let replaceable: Set<FolderPath>
    /// It needs these files all the same. They change with each download, which does not make it another folder.
    let needed: Set<FolderPath>

    package init(replaceable: Set<FolderPath> = [], needed: Set<FolderPath> = []) {
      self.replaceable = replaceable
      self.needed = needed
    }
  }

  package let profile: Profile
  package let layout: Layout
  /// Empty if the folder is the root, or contains it.
  package let path: FolderPath
  /// The root's path in this folder, if it lies inside.
  private let rootInside: FolderPath
  /// Why only the units of this build folder can go; nil if all of it can.
  private let reasonToKeepRest: String?
  private let recorded: Recorded

  /// `has` says whether the folder has a sign.
  package init?(at path: FolderPath, rootInside: FolderPath = [], in catalog: ProfileCatalog, has: (String) -> Bool) {
    guard let found = catalog.layout(has: has) else { return nil }
    profile = found.profile
    layout = found.layout
    self.path = path
    self.rootInside = rootInside
    reasonToKeepRest = nil
    recorded = Recorded()
  }

  private init(_ other: ToolFolder, reasonToKeepRest: String?, recorded: Recorded) {
    profile = other.profile
    layout = other.layout
    path = other.path
    rootInside = other.rootInside
    self.reasonToKeepRest = reasonToKeepRest
    self.recorded = recorded
  }

  package func keepingAllButUnits(because reason: String) -> ToolFolder {
    ToolFolder(self, reasonToKeepRest: reason, recorded: recorded)
  }

  package func having(recorded: Recorded) -> ToolFolder {
    ToolFolder(self, reasonToKeepRest: reasonToKeepRest, recorded: recorded)
  }

  package static func == (one: ToolFolder, other: ToolFolder) -> Bool {
    one.path == other.path && one.layout.signs == other.layout.signs && one.reasonToKeepRest == other.reasonToKeepRest
      && one.recorded.replaceable == other.recorded.replaceable
  }

  /// The way from the root to this folder, which may lead upwards.
  package var location: FolderPath {
    rootInside.isEmpty ? path : FolderPath(names: rootInside.names.map { _ in Array("..".utf8) })
  }

  /// The entry that a build folder is. The root itself never goes.
  package var whole: Membership? {
    path.isEmpty || reasonToKeepRest != nil ? nil : layout.whole.map { Membership(path, tool: self, unit: $0) }
  }
  /// Whether the profile leaves all of the folder to its tool.
  package var hasNoEntries: Bool { layout.whole == nil && layout.units.isEmpty }
  package var hasPointers: Bool { layout.units.contains { $0.pointers != nil } }
  /// Whether its subfolders can be walked and cleaned independently.
  package var isDivisible: Bool { layout.whole == nil && layout.units.allSatisfy(\.standsAlone) }

  /// The role of a path in this folder. A file that is an entry by itself gets `inTool`.
  package func role(of path: FolderPath, isFolder: Bool, has: (String) -> Bool) -> FolderRules.Role {
    let inner = inner(path)
    guard let (unit, rank) = part(at: inner, isFolder: isFolder, has: has) else {
      if isFolder, layout.units.contains(where: { $0.parts.contains { $0.leads(through: inner) } }) {
        return .inTool(self)
      }
      return whole.map(FolderRules.Role.inEntry) ?? .leftOut(remainder(isFolder: isFolder))
    }
    if layout.record != nil, let reason = reasonInRecord(FolderPath(inner)) { return .leftOut(.irreplaceable(reason)) }
    if !isFolder, unit.standsAlone, !unit.isUsedByLinks { return .inTool(self) }
    let captures = unit.parts[rank].captures(in: inner) ?? [:]
    let key = unit.isScattered ? outer(unit.keyPattern?.filled(with: captures).path ?? []) : path
    // A part may go only after those before it, so these must be in reach.
    let earlier =
      rootInside.isEmpty
      ? []
      : [key]
        + (unit.parts[..<rank] + (unit.pointers.map { [$0.pattern] } ?? [])).map {
          outer($0.filled(with: captures).path)
        }
    if earlier.contains(where: { $0.starts(with: "../".utf8) }) { return .leftOut(.partOutside(tool: profile.name)) }
    return .inEntry(Membership(key, tool: self, unit: unit, rank: rank))
  }

  package func part(at inner: ArraySlice<UInt8>, isFolder: Bool, has: (String) -> Bool) -> (unit: Unit, rank: Int)? {
    for unit in layout.units {
      guard let rank = unit.parts.firstIndex(where: { $0.isDirectory == isFolder && $0.matches(inner) }) else {
        continue
      }
      if !isFolder || unit.admits(directory: inner, rank: rank, has: has) { return (unit, rank) }
    }
    return nil
  }

  /// Where the parts of this entry may be: at a path, or among the names in a folder.
  package func places(ofKey key: FolderPath) -> [(path: FolderPath, isFolderToSearch: Bool)] {
    let filled = layout.units.filter(\.isScattered).flatMap { unit in
      unit.keyPattern?.captures(in: inner(key)).map { captures in unit.parts.map { $0.filled(with: captures) } } ?? []
    }
    return filled.map { (outer($0.isWhole ? $0.path : $0.path.parentPath), !$0.isWhole) }.filter {
      !$0.0.starts(with: "../".utf8)
    }
  }

  /// Why the tool's record keeps a path that a unit names; nil if it does not.
  private func reasonInRecord(_ inner: FolderPath) -> String? {
    if recorded.needed.contains(inner) { return "\(profile.name) would not start without it" }
    let enclosing = sequence(first: inner, next: \.parentPath).prefix { !$0.isEmpty }
    if enclosing.contains(where: recorded.replaceable.contains) { return nil }
    return reasonToKeepRest ?? "\(profile.name) has no record that it can get it again"
  }

  private func remainder(isFolder: Bool) -> Protection {
    if let reasonToKeepRest { return .irreplaceable(reasonToKeepRest) }
    if layout.whole != nil, layout.units.isEmpty { return .partOutside(tool: profile.name) }
    return .notAUnit(tool: profile.name, cleaner: isFolder || hasNoEntries ? profile.ownCleaner : nil)
  }

  /// Turns a path below the root into one below this folder.
  package func inner(_ outer: FolderPath) -> ArraySlice<UInt8> {
    rootInside.isEmpty ? outer.dropFirst(path.isEmpty ? 0 : path.count + 1) : rootInside.appending(name: outer)[...]
  }

  fileprivate func outer(_ inner: FolderPath) -> FolderPath {
    if rootInside.isEmpty { return inner.isEmpty ? path : path.appending(name: inner) }
    if (inner + [slash]).starts(with: rootInside + [slash]) { return Array(inner.dropFirst(rootInside.count + 1)) }
    return Array(String(repeating: "../", count: rootInside.names.count).utf8) + inner
  }
}

extension Unit {
  fileprivate var keyPattern: PathPattern? { key ?? parts.first }
  fileprivate var isScattered: Bool { parts.count > 1 || key != nil }

  /// Whether a directory that fits the pattern of this part is that part.
  fileprivate func admits(directory: ArraySlice<UInt8>, rank: Int, has: (String) -> Bool) -> Bool {
    guard marker.map(has) != false else { return false }
    guard !signs.isEmpty, rank == parts.count - 1 else { return true }
    let name = FolderPath(FolderPath(directory).lastName).pathText
    return signs.contains { has($0.replacing("{name}", with: name)) }
  }

  /// Whether folders of the projects below it may become entries once it has gone.
  package var mayKeepFoldersBelow: Bool { keeps.contains { if case .ifHidesPackage = $0 { true } else { false } } }
  /// Whether it can be deleted and restored without regard to anything else.
  package var standsAlone: Bool { !isScattered && locks.isEmpty && pointers == nil }
}

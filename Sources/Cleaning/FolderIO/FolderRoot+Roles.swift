import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Gives the rules what they have to know of a folder's content.
extension FolderRoot {
  static let star = UInt8(ascii: "*")
  static let anyByte = UInt8(ascii: "?")
  /// How far below its folder a sign may lie.
  static let signDepth = 4
  /// How far above the root the index of a store is looked for.
  private static let storeDepth = 3

  /// Whether a folder has this sign: see `Layout.signs`. A cache tag counts only if it is valid.
  func has(_ sign: String, in folder: FolderPath) -> Bool {
    if sign.utf8.first == UInt8(ascii: "!") { return !has(String(sign.dropFirst()), in: folder) }
    if sign.utf8.first == UInt8(ascii: "=") {
      var sign = sign
      return sign.withUTF8 { Self.name(realName(of: folder), fits: $0.dropFirst()) }
    }
    if sign.hasPrefix("../=") { return has(String(sign.dropFirst("../".count)), in: folder.appending(name: "..".utf8)) }
    if sign.utf8.first == Self.star, sign == Layout.anyFile { return hasFile(in: folder) }
    if sign.utf8.contains(where: Self.isWildcard) { return !paths(matching: FolderPath(sign.utf8), in: folder).isEmpty }
    let path = folder.appending(name: sign.utf8)
    guard sign == FolderRules.cacheTag else { return (try? stat(path.cString, in: descriptor)) != nil }
    return file(at: path, beginsWith: FolderRules.cacheTagSignature)
  }

  /// The path may end with `..`.
  private func realName(of folder: FolderPath) -> ArraySlice<UInt8> {
    let isBelow = !folder.isEmpty && folder.last != UInt8(ascii: ".")
    if isBelow { return folder.lastName }
    let steps = folder.split(separator: slash)
    let leadsOnlyUp = steps.allSatisfy { $0.elementsEqual("..".utf8) }
    guard leadsOnlyUp else { return Array(resolvedPath(shown(folder)).utf8).lastName }
    return realNames.dropLast(steps.count).last?[...] ?? []
  }

  private func hasFile(in folder: FolderPath) -> Bool {
    var hasFile = false
    // The walk reports a folder that cannot be read.
    (try? list(folder))?.peek { _, isFolder in hasFile = hasFile || !isFolder }
    return hasFile
  }

  static func isWildcard(_ byte: UInt8) -> Bool { byte == star || byte == anyByte }

  func file(at path: FolderPath, beginsWith text: String) -> Bool {
    guard (try? stat(path.cString, in: descriptor))?.isFile == true else { return false }
    return (try? head(of: path, maxBytes: text.utf8.count))?.elementsEqual(text.utf8) == true
  }

  /// Whether this folder or one above it, up to the root, has a valid tag.
  package func isTagged(_ folder: FolderPath) -> Bool {
    let enclosing = sequence(first: folder) { $0.isEmpty ? nil : $0.parentPath }
    return enclosing.contains { has(FolderRules.cacheTag, in: $0) }
  }

  /// Nil unless this is the folder of a CI runner.
  package func runner(at folder: FolderPath = []) -> ToolFolder? {
    let tool = ToolFolder(at: folder, in: .runners) { has($0, in: folder) }
    return tool?.layout.runner == nil ? nil : tool
  }

  /// The folder of this profile that the root is, or lies in.
  func toolOfRoot(named name: String) -> ToolFolder? {
    let rules = FolderRules(FolderSettings(root: path), catalog: ProfileCatalog.all.only(name)) { _, _ in false }
    let own = ToolFolder(at: [], in: rules.catalog) { has($0, in: []) }
    return own ?? roleInsideTool(realNames, own: .open, rules)?.tool
  }

  /// The existing paths of this pattern, each of whose names may have one `*`.
  func paths(matching pattern: FolderPath, in folder: FolderPath) -> [FolderPath] {
    let candidates = pattern.names.reduce([folder]) { folders, name in
      guard name.contains(where: Self.isWildcard) else { return folders.map { $0.appending(name: name) } }
      return folders.flatMap { folder in
        names(in: folder).filter { Self.name($0[...], fits: name) }.map(folder.appending)
      }
    }
    return candidates.filter { !lacks($0) }
  }

  static func name(_ name: ArraySlice<UInt8>, fits pattern: some Collection<UInt8>) -> Bool {
    guard let star = pattern.firstIndex(of: Self.star) else {
      return name.elementsEqual(pattern) { $0 == $1 || $1 == anyByte }
    }
    let ending = pattern[star...].dropFirst()
    return name.count >= pattern.count - 1 && name.starts(with: pattern[..<star])
      && name.suffix(ending.count).elementsEqual(ending)
  }

  /// Whether a tool's folder above this one may be recognised by it.
  func mayBeSign(_ folder: FolderPath) -> Bool {
    guard FolderRules.isSign(folder.lastName) else { return false }
    let above = sequence(first: folder.parentPath) {
      $0.isEmpty || $0.lastName.elementsEqual("..".utf8) ? $0.appending(name: "..".utf8) : $0.parentPath
    }
    return above.prefix(Self.signDepth).contains { path in ToolFolder(at: path, in: .all) { has($0, in: path) } != nil }
  }

  /// Empty if the folder cannot be read, which the walk reports.
  package func names(in folder: FolderPath) -> [[UInt8]] {
    guard let listing = try? list(folder) else { return [] }
    return Array(AnyIterator { (try? listing.next()).map { Array($0.nameBytes) } })
  }

  /// `listing` spares most system calls. Without `readsStamps`, a unit that must stay counts as an entry too.
  func role(
    of folder: FolderPath, in above: FolderRules.Role, _ rules: FolderRules, _ listing: FolderListing? = nil,
    readsStamps: Bool = true
  ) -> FolderRules.Role {
    let readsFiles = readsStamps && !rules.settings.opensNoEntries
    let probe = FolderProbe(root: self, path: folder, rules: rules, listing: listing, readsFiles: readsFiles)
    var role = rules.role(ofFolder: folder, in: above, probe)
    if folder.isEmpty, role.protection == nil { role = roleOfRoot(own: role, probe) }
    if let tool = role.tool, above.tool == nil { role = .inTool(withRecord(tool, opensEntries: readsFiles)) }
    switch role {
    case _ where role == above || !readsStamps: return role
    case .inTool(let tool): return tool.path == folder ? roleOfBuildFolder(tool) ?? role : role
    case .inEntry(let entry) where entry.key == folder || !entry.isBuildFolder:
      let isAtDepth = if case .depth = rules.settings.unit { true } else { false }
      let isMarked = entry.tool == nil && !isAtDepth && !entry.isSmallFolder
      let keeps = entry.unit.map { UnitProbe(root: self, folder: folder, unit: $0) }
      if let reason = keeps?.reasonToKeep ?? keeps?.missingSource { return .leftOut(.irreplaceable(reason)) }
      return (entry.isBuildFolder || isMarked ? protectionBySources(of: folder) : nil).map(FolderRules.Role.leftOut)
        ?? role
    default: return role
    }
  }

  /// A folder above the root may have a say, so that a path has the same fate from each root.
  private func roleOfRoot(own: FolderRules.Role, _ probe: FolderProbe) -> FolderRules.Role {
    let rules = probe.rules
    let names = realNames
    if rules.knowsTools || rules.classifies, let role = roleInsideTool(names, own: own, rules) {
      return rules.knowsTools ? role : .open
    }
    guard case .plain = own, rules.settings.judgement == nil, let doubt = doubtFromAncestors(names, probe) else {
      return own
    }
    return .kept(KeptFolder(doubt, at: [], in: nil))
  }

  /// The outermost folder of a tool counts, unless the root is a cache of its own inside one of its entries.
  private func roleInsideTool(_ names: [[UInt8]], own: FolderRules.Role, _ rules: FolderRules) -> FolderRules.Role? {
    func ancestor(_ depth: Int) -> FolderPath { Self.pathUp(levels: names.count - depth) }
    for depth in names.indices.dropFirst() {
      let inside = FolderPath(names: Array(names[depth...]))
      let tool = ToolFolder(at: [], rootInside: inside, in: rules.catalog) { has($0, in: ancestor(depth)) }
      guard let tool, tool.layout.runner == nil, rules.knowsTools || !tool.profile.isRunner else { continue }
      let isCacheInPackages = names[depth - 1].pathText == "node_modules" && inside.starts(with: ".cache/".utf8)
      if isCacheInPackages, rules.settings.admitsCachesInPackages { continue }
      // A project may be its own build folder.
      if let whole = tool.layout.whole {
        let probe = UnitProbe(root: self, folder: ancestor(depth), unit: whole)
        if own.tool != nil || probe.mayBeProject(hasUnits: !tool.layout.units.isEmpty) { continue }
      }
      let isInUnit = (depth..<names.count).contains { last in
        tool.part(at: FolderPath(names: Array(names[depth...last]))[...], isFolder: true) {
          has($0, in: ancestor(last + 1))
        } != nil
      }
      return isInUnit ? .leftOut(.partOutside(tool: tool.profile.name)) : rules.role(of: tool)
    }
    return nil
  }

  /// Looks for a store of which the root is a part. A folder that is tagged or called a cache is not one.
  private func doubtFromAncestors(_ names: [[UInt8]], _ probe: FolderProbe) -> Doubt? {
    for levels in 1...Self.storeDepth where levels < names.count {
      let below = names[names.count - levels].pathText.lowercased()
      if below.contains("cache") || has(FolderRules.cacheTag, in: Self.pathUp(levels: levels - 1)) { return nil }
      if RootGuard.isSharedPlace("/" + FolderPath(names: names.dropLast(levels)).pathText) { return nil }
      let ancestor = Self.pathUp(levels: levels)
      let above = FolderProbe(
        root: self, path: ancestor, rules: probe.rules, readsFiles: probe.readsFiles,
        wayToRoot: names[names.count - levels])
      var sample = above.sample(.tree)
      if probe.readsFiles, let name = sample.loneDatabase {
        let isIndex = IndexProbe(root: self, folder: []).isNamed(in: ancestor.appending(name: name))
        sample.index = isIndex ? name : nil
      }
      if let doubt = FolderClass.doubt(fromAncestor: sample) { return doubt }
    }
    return nil
  }

  private static func pathUp(levels: Int) -> FolderPath {
    FolderPath(names: Array(repeating: Array("..".utf8), count: levels))
  }

  /// The role of a build folder that has units, or is the root. Nil if it can be deleted whole.
  private func roleOfBuildFolder(_ tool: ToolFolder) -> FolderRules.Role? {
    guard let whole = tool.layout.whole, !tool.path.isEmpty else { return nil }
    let probe = UnitProbe(root: self, folder: tool.path, unit: whole)
    if let protection = protectionBySources(of: tool.path) { return .leftOut(protection) }
    if let reason = probe.missingSource { return .leftOut(.irreplaceable(reason)) }
    return probe.reasonToKeep.map { .inTool(tool.keepingAllButUnits(because: $0)) }
  }

  private func protectionBySources(of folder: FolderPath) -> Protection? {
    folder.isEmpty ? nil : Checkouts.protection(of: resolvedPath(path).utf8 + [slash] + folder)
  }
}

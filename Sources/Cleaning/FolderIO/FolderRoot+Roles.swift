import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Gives the rules what they have to know of a folder's content.
extension FolderRoot {
  private static let maxStampBytes = 4 << 20
  private static let maxScriptBytes = 64 << 10
  /// How far below its folder a sign may lie.
  static let signDepth = 4
  /// How far above the root the index of a store is looked for.
  private static let storeDepth = 3

  /// Whether a folder has this sign: see `Layout.signs`. A cache tag counts only if it is valid.
  func has(_ sign: String, in folder: FolderPath) -> Bool {
    if sign.utf8.first == UInt8(ascii: "=") {
      let isBelow = !folder.isEmpty && folder.last != UInt8(ascii: ".")
      if isBelow, folder.count - folder.nameStart != sign.utf8.count - 1 { return false }
      return (isBelow ? folder : Array(resolvedPath(shown(folder)).utf8)).lastName.elementsEqual(sign.utf8.dropFirst())
    }
    if let star = sign.utf8.firstIndex(of: UInt8(ascii: "*")) {
      let rest = sign.utf8[star...].dropFirst()
      return names(in: folder).contains {
        $0.starts(with: sign.utf8[..<star]) && !lacks(folder.appending(name: $0) + rest)
      }
    }
    let (path, signature) = (folder.appending(name: sign.utf8), FolderRules.cacheTagSignature.utf8)
    guard let status = try? stat(path.cString, in: descriptor) else { return false }
    return sign != FolderRules.cacheTag
      || status.isFile && (try? head(of: path, maxBytes: signature.count))?.elementsEqual(signature) == true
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
    memory: FolderProbe.Memory? = nil, readsStamps: Bool = true
  ) -> FolderRules.Role {
    let readsFiles = readsStamps && !rules.settings.opensNoEntries
    let probe = FolderProbe(
      root: self, path: folder, rules: rules, listing: listing, readsFiles: readsFiles, memory: memory)
    var role = rules.role(ofFolder: folder, in: above, probe)
    if folder.isEmpty, role.protection == nil { role = roleOfRoot(own: role, probe) }
    switch role {
    case _ where role == above || !readsStamps: return role
    case .inTool(let tool): return tool.layout.whole.flatMap { veto(folder, $0, isInSources: true) } ?? role
    case .inEntry(let entry) where entry.key == folder || !entry.isBuildFolder:
      let isAtDepth = if case .depth = rules.settings.unit { true } else { false }
      let isMarked = entry.tool == nil && !isAtDepth
      return veto(folder, entry.unit, isInSources: entry.isBuildFolder || isMarked) ?? role
    default: return role
    }
  }

  /// A folder above the root may have a say, so that a path has the same fate from each root.
  private func roleOfRoot(own: FolderRules.Role, _ probe: FolderProbe) -> FolderRules.Role {
    let rules = probe.rules
    let names = Array(resolvedPath(path).utf8).names
    if rules.knowsTools || rules.classifies, let role = roleInsideTool(names, own: own, rules) {
      return rules.knowsTools ? role : .open
    }
    guard case .plain = own, let doubt = doubtFromAncestors(names, probe) else { return own }
    return .kept(KeptFolder(doubt, at: [], in: nil))
  }

  /// The outermost folder of a tool counts, unless the root is a cache of its own inside one of its entries.
  private func roleInsideTool(_ names: [[UInt8]], own: FolderRules.Role, _ rules: FolderRules) -> FolderRules.Role? {
    func ancestor(_ depth: Int) -> FolderPath { Self.pathUp(levels: names.count - depth) }
    for depth in names.indices.dropFirst() {
      let inside = FolderPath(names: Array(names[depth...]))
      let tool = ToolFolder(at: [], rootInside: inside, in: rules.catalog) { has($0, in: ancestor(depth)) }
      guard let tool else { continue }
      // A project may be its own build folder.
      if let whole = tool.layout.whole, own.tool != nil || veto(ancestor(depth), whole, isInSources: false) != nil {
        continue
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
      let above = FolderProbe(root: self, path: ancestor, rules: probe.rules, readsFiles: false)
      var sample = above.sample(withSubfolders: false)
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

  /// Leaves out a directory that cannot be fetched or built again.
  private func veto(_ folder: FolderPath, _ unit: Unit?, isInSources: Bool) -> FolderRules.Role? {
    if unit?.keeps.contains(where: { holds($0, in: folder) }) == true { return .leftOut(.irreplaceable) }
    guard isInSources, !folder.isEmpty else { return nil }
    return Checkouts.protection(of: resolvedPath(path).utf8 + [slash] + folder).map(FolderRules.Role.leftOut)
  }

  private func holds(_ keep: Unit.Keep, in folder: FolderPath) -> Bool {
    switch keep {
    case .ifHas(let name): return has(name, in: folder)
    case .ifOtherThan(let known): return names(in: folder).contains { !known.contains($0.pathText) }
    case .ifScriptHasCommands(let name):
      do {
        return Self.hasCommands(try head(of: folder.appending(name: name.utf8), maxBytes: Self.maxScriptBytes))
      } catch {
        return !error.isAbsence
      }
    case .ifFile(let name, let text):
      let content: [UInt8]
      do { content = try head(of: folder.appending(name: name.utf8), maxBytes: Self.maxStampBytes) } catch {
        return !error.isAbsence
      }
      let texts = Set([shown(folder), resolvedPath(shown(folder))].map { text.replacing("{self}", with: $0) })
      return texts.contains { content.filter { $0 != UInt8(ascii: "\r") }.contains(Array($0.utf8)) }
    }
  }

  private static func hasCommands(_ script: [UInt8]) -> Bool {
    script.split(separator: UInt8(ascii: "\n")).contains { line in
      let first = line.first { $0 > UInt8(ascii: " ") }
      return first != nil && first != UInt8(ascii: "#")
    }
  }
}

import CacheToolsCore
import Glibc
import HostSupport
import Primitives

let slash = UInt8(ascii: "/")

/// Says what in a cache's folder is an entry. A path is the names below the root, joined by slashes.
package struct FolderRules: Sendable {
  enum Role: Hashable, Sendable {
    /// Its files are entries, or directories below it may be.
    case open
    /// It is an entry, or lies in one whose path has this many bytes.
    case inEntry(pathBytes: Int)
    case leftOut
  }

  static let checkoutMark = ".git"

  package let unit: FolderSettings.Unit
  package let layout: JanitorLayout
  private let excluded: ProgramFiles?

  package init(_ settings: FolderSettings) throws(JanitorError) {
    unit = settings.unit
    layout = try JanitorLayout(settings.layout)
    excluded = settings.excluded.isEmpty ? nil : ProgramFiles(only: settings.excluded)
  }

  var hasDirectories: Bool { unit != .file }

  /// The name that changes the role of the folder that gets it.
  var decisiveName: String? {
    switch unit {
    case .file: Self.checkoutMark
    case .depth: nil
    case .marker(let name): name
    }
  }

  /// `has` says whether the folder holds something of a name.
  func role(ofFolder path: [UInt8], in parent: Role, has: (String) -> Bool) -> Role {
    guard parent == .open, !path.isEmpty else { return parent }
    if path.elementsEqual("lost+found".utf8) || path.elementsEqual(CacheDirectory.trashName.utf8) { return .leftOut }
    if isExcluded(path, isFolder: true) { return .leftOut }
    let isRepository = path.lastName.elementsEqual(Self.checkoutMark.utf8)
    switch unit {
    case .file: return isRepository || has(Self.checkoutMark) ? .leftOut : .open
    case .depth(let depth): return path.count { $0 == slash } + 1 == depth ? .inEntry(pathBytes: path.count) : .open
    case .marker(let name):
      if has(name) { return .inEntry(pathBytes: path.count) }
      return isRepository ? .leftOut : .open
    }
  }

  func isExcluded(_ path: [UInt8], isFolder: Bool = false) -> Bool {
    excluded?.leavesOut(path.names + (isFolder ? [[]] : [])) ?? false
  }

  /// Whether a file in an open folder is an entry. NFS gives a name of its own to a deleted file that is still open.
  func takes(file path: [UInt8]) -> Bool {
    !hasDirectories && !path.lastName.starts(with: ".nfs".utf8) && !ProgramFiles.isConfiguration(path: path)
      && !isExcluded(path)
  }

  /// Nil if the layout has no key for this path. See `JanitorLayout.key` for `head`.
  func key(of path: [UInt8], head: () -> [UInt8] = { [] }) -> Bytes? {
    guard layout == .plain else { return layout.key(of: path.names, head: head) }
    return path.count <= Limits.maxCacheKeyBytes ? Bytes(path) : nil
  }

  func path(of key: Bytes) -> [UInt8]? {
    if layout == .plain, Self.isOrdinary(key.array) { return key.array }
    guard let components = try? layout.components(of: key) else { return nil }
    return layout == .plain ? key.array : [UInt8](names: components)
  }

  /// Whether a path is valid for certain: no name in it is empty, too long or begins with a dot. A comparison asks this for
  /// every entry, and the full check allocates each name.
  private static func isOrdinary(_ path: [UInt8]) -> Bool {
    var last = slash
    for byte in path {
      if byte == 0 || last == slash && (byte == slash || byte == UInt8(ascii: ".")) { return false }
      last = byte
    }
    return last != slash && path.count <= NAME_MAX
  }
}

extension [UInt8] {
  init(names: [[UInt8]]) { self.init(names.joined(separator: [slash])) }

  var names: [[UInt8]] { split(separator: slash).map { [UInt8]($0) } }
  var lastName: ArraySlice<UInt8> { self[(lastIndex(of: slash).map { $0 + 1 } ?? 0)...] }
  /// Empty for the root, and for what lies in it.
  var parentPath: [UInt8] { [UInt8](self[..<(lastIndex(of: slash) ?? 0)]) }

  func appending(name: some Collection<UInt8>) -> [UInt8] {
    var path: [UInt8] = []
    path.reserveCapacity(count + 1 + name.count)
    path += self
    if !isEmpty { path.append(slash) }
    path += name
    return path
  }
}

extension CacheDirectory {
  /// The role of the folder that holds this path.
  func role(above components: [[UInt8]], _ rules: FolderRules) -> FolderRules.Role {
    var (role, path): (FolderRules.Role, [UInt8]) = (.open, [])
    for name in components.dropLast() where role == .open {
      path = path.appending(name: name)
      role = rules.role(ofFolder: path, in: role) { name in
        if case .success = withName(path.appending(name: name.utf8), { look(root, $0) }) { true } else { false }
      }
    }
    return role
  }
}

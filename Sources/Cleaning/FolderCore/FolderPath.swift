import SpaceRule

/// The names below a folder's root, joined by slashes. A name may be invalid UTF-8.
package typealias FolderPath = [UInt8]

package let slash = UInt8(ascii: "/")

/// Stands for a path in tables of millions of files.
package func pathHash(_ path: FolderPath) -> UInt64 { path.withUnsafeBufferPointer(nameHash) }

package func nameHash(_ name: UnsafeBufferPointer<UInt8>) -> UInt64 {
  UseOrder.Rank.name(of: UnsafeRawBufferPointer(name))
}

extension FolderPath {
  package init(names: [[UInt8]]) { self.init(names.joined(separator: [slash])) }

  package var names: [[UInt8]] { split(separator: slash).map { [UInt8]($0) } }
  package var lastName: ArraySlice<UInt8> { self[nameStart...] }
  /// The index at which the last name begins.
  package var nameStart: Int {
    withUnsafeBufferPointer { $0.lastIndex(ofByte: UInt8(ascii: "/")).map { $0 + 1 } ?? 0 }
  }
  /// Empty for the root, and for what lies in it.
  package var parentPath: FolderPath { FolderPath(self[..<Swift.max(0, nameStart - 1)]) }
  package var pathText: String { String(decoding: self, as: UTF8.self) }

  /// Whether this path is the folder, or lies below it. Every path lies below the root.
  package func isAtOrBelow(_ folder: FolderPath) -> Bool {
    guard starts(with: folder) else { return false }
    return folder.isEmpty || count == folder.count || self[folder.count] == slash
  }

  /// Lends the last name without a copy.
  package func withLastName<Result>(_ body: (UnsafeBufferPointer<UInt8>) -> Result) -> Result {
    let start = nameStart
    return withUnsafeBufferPointer { body(UnsafeBufferPointer(rebasing: $0[start...])) }
  }

  @inlinable package func appending(name: some Collection<UInt8>) -> [UInt8] {
    var path = [UInt8]()
    path.reserveCapacity(count + 1 + name.count)
    path += self
    if !isEmpty { path.append(UInt8(ascii: "/")) }
    path += name
    return path
  }

  /// Compares the first byte before the rest, because a walk asks this for every file.
  @inline(__always) func begins(with prefix: String) -> Bool { first == prefix.utf8.first && starts(with: prefix.utf8) }
}

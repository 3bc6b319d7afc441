import FolderCore
import Glibc
import SystemCalls

extension FolderRoot {
  /// A folder without subfolders has this many links on most file systems. The others always say 1.
  private static let linksOfLeafFolder = 2

  /// Whether a folder of one of these names, at any depth, has a wanted file among its first names. Of the other folders,
  /// it lists only those that may have subfolders. It skips what cannot be read, because no walk finds an entry there.
  package func hasFile(inFoldersNamed names: [String], where isWanted: (FolderPath) -> Bool) -> Bool {
    var open: [FolderPath] = (try? status([]))?.st_nlink == nlink_t(Self.linksOfLeafFolder) ? [] : [[]]
    while let folder = open.popLast() {
      guard let listing = try? list(folder) else { continue }
      var hasWanted = false
      if names.contains(FolderPath(folder.lastName).pathText) {
        listing.peek { name, _ in hasWanted = hasWanted || isWanted(folder.appending(name: name.nameBytes)) }
      }
      if hasWanted { return true }
      while let name = try? listing.next() {
        guard listing.isFolder(name), let status = try? stat(name, in: listing.descriptor) else { continue }
        let isNamed = names.contains { name.nameBytes.elementsEqual($0.utf8) }
        guard isNamed || status.st_nlink != Self.linksOfLeafFolder else { continue }
        if !isMount(name, in: listing.descriptor, status) { open.append(folder.appending(name: name.nameBytes)) }
      }
    }
    return false
  }
}

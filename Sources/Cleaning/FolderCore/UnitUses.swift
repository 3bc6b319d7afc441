/// What the units in one build folder say about its use. A walk returns them apart from the rest of the folder, but the
/// folder's deletion takes them along.
package struct UnitUses {
  private var files = FolderEntry([])
  private var latestUse: Int64?

  package init() {}

  package mutating func add(file: FolderEntry) { files.addTimes(of: file) }

  package mutating func add(unit: FolderEntry) { latestUse = max(unit.lastUseByTimes, latestUse ?? .min) }

  /// Gives the build folder the times of all files in it, and a rank after its units.
  package func complete(_ buildFolder: inout FolderEntry) {
    buildFolder.addTimes(of: files)
    buildFolder.latestUseOfUnits = latestUse
  }
}

import FolderCore
import FolderIO
import Foundation
import Testing

@Suite struct LastMomentTests {
  @Test("A file that is read after the janitor has last taken the kernel's events is kept")
  func read() throws {
    let tree = try Tree("f used")
    let folder = try CacheFolder(tree.settings())
    try folder.beginDeleting()
    let tracker = try folder.beginTracking()
    let entry = try #require(folder.beginScan().first { $0.protection == nil })
    folder.endScan()
    tracker.catchUp()
    _ = try Data(contentsOf: URL(filePath: "\(tree.path)/used"))
    // With this last use, the file's times show nothing new.
    let removal = folder.remove(entry.path, DeletionRequest(.expired, lastUseMilliseconds: .max), as: "1")
    guard case .stays = removal else {
      Issue.record("the file was deleted")
      return
    }
    #expect(FileManager.default.fileExists(atPath: "\(tree.path)/used"))
  }
}

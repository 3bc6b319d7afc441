import FolderCore
import FolderIO
import Foundation
import Testing

@Suite struct OpenFileTests {
  @Test("A file stays while a process has it open, and goes as soon as that process has ended")
  func closedSinceTheLastLook() throws {
    let tree = try Tree("tag .; f blob; mkfifo ../opened")
    let folder = try CacheFolder(try tree.settings())
    try folder.beginDeleting()
    let entry = try #require(folder.beginScan().first { $0.path.pathText == "blob" })
    let request = DeletionRequest(.space, lastUseMilliseconds: .max)
    try tree.run("(exec 3<blob; echo >../opened; exec sleep 60) & echo $! >../pid; read line <../opened")
    #expect(folder.facts(about: entry, request, checksProcesses: true).verdict == .wait(.held))

    // The process has closed its files when it is a zombie, or gone.
    try tree.run("pid=$(cat ../pid); kill $pid; while [ -e /proc/$pid/fd/3 ]; do sleep 0.01; done")
    #expect(folder.facts(about: entry, request, checksProcesses: true).verdict == .delete(.space))
  }
}

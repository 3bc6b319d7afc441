import Foundation
import HostSupport
import Testing

@Suite struct FilePollTests {
  @Test("A change ends the long pause of a quiet file", arguments: [true, false])
  func change(isRenamed: Bool) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: folder) }
    let file = folder.appending(path: "log")
    try Data().write(to: file)
    let poll = FilePoll([file.path], intervalMilliseconds: 1, quietPolls: 1)
    try await poll.pause()
    try Data([1]).write(to: file, options: isRenamed ? .atomic : [])
    let start = ContinuousClock.now
    try await poll.pause()
    // Without an event, the pause lasts 30 seconds.
    #expect(start.duration(to: .now) < .seconds(29))
  }
}

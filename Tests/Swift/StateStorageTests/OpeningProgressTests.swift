import LogStorage
import Primitives
import StateStorage
import Testing

@Suite struct OpeningProgressTests {
  @Test("While the state is read, the progress counts its records")
  func records() throws {
    var world = try EngineWorld()
    world.apply((0..<40_000).map { .put(Bytes("k\($0)")) })
    try world.commit()
    let progress = OpeningProgress()
    world.options.progress = progress
    try world.reopen()
    let seen = progress.snapshot
    #expect(seen.step == .readingState && seen.total > 40_000, "keys, and the blocks of their values")
    #expect(seen.done > 30_000 && seen.done <= seen.total)
  }
}

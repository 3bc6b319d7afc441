import Keyspace
import Primitives
import StateMachine
import StateStorage
import TestSupport
import Testing

@Suite struct KeptMemoryTests {
  private func largeWorld() throws -> EngineWorld {
    var world = try EngineWorld()
    let value = Bytes([UInt8](repeating: 7, count: 1_900))
    world.apply((0..<14_000).map { Command.put(PutRequest(Bytes("\($0)"), value)) })
    try world.commit()
    return world
  }

  @Test("The memory of a large commit is given back when no other has needed it, and the state stays as it is")
  func release() throws {
    var world = try largeWorld()
    #expect(world.engine.releaseMemory(), "the next commit may need as much")
    #expect(!world.engine.releaseMemory())
    world.live(entries: 20)
    let state = world.machine.encoded()
    try world.commit()
    #expect(!world.engine.releaseMemory())
    #expect(try world.verification().problem == nil)
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
  }

  @Test("A defragmentation leaves no memory to give back")
  func afterDefragmentation() throws {
    var world = try largeWorld()
    _ = try world.engine.defragment()
    #expect(!world.engine.releaseMemory())
    let state = world.machine.encoded()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
  }
}

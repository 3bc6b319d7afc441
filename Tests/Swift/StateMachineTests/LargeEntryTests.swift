import Keyspace
import Primitives
import StateMachine
import Testing

@Suite("An entry with many commands")
struct LargeEntryTests {
  /// Puts, alone and in transactions of several sizes. Keys are short, long or empty, and most of them come twice.
  private static func commands() -> [Command] {
    var generator = SeededGenerator(seed: 1)
    func put() -> PutRequest {
      let number = Int.random(in: 0..<20_000, using: &generator)
      let prefixes = ["", "/a/longer/prefix/", "/a/longer/prefix/than/that/"]
      return PutRequest(number == 0 ? "" : Bytes(prefixes[number % prefixes.count] + String(number)), "value")
    }
    return (0..<1_600).map { number in
      let size = [1, 1, 10, 90][number % 4]
      if size == 1 { return .put(put()) }
      return .transaction(TransactionRequest(success: (0..<size).map { _ in .put(put()) }))
    }
  }

  @Test("changes the keys as entries of one command do")
  func sameKeys() {
    let commands = Self.commands()
    var (large, small) = (Log(), Log())
    for start in stride(from: 0, to: commands.count, by: 400) {
      large.shrink()
      small.shrink()
      let part = Array(commands[start..<start + 400])
      let results = large.apply(CommandBatch(clock: .zero, commands: part))
      #expect(results == part.flatMap { small.at(0, $0) })
    }
    #expect(large.machine.keyspace.keyCount > 10_000)
    #expect(Self.encoded(large) == Self.encoded(small))
  }

  private static func encoded(_ log: Log) -> [UInt8] {
    var writer = ByteWriter()
    log.machine.keyspace.encode(into: &writer)
    return writer.bytes
  }
}

extension Log {
  /// Deletes most keys. The next commands remove them from the index, step by step, while other keys are looked up.
  fileprivate mutating func shrink() {
    at(0, .delete(DeleteRequest(.prefix("/a/"))))
    at(0, .compact(revision: machine.keyspace.revision))
  }
}

import Glibc
import Keyspace
import LogStorage
import Primitives
import ShortForm
import StateMachine
import StateStorage
import TestSupport
import Testing

/// LMDB has no checksums of its own. Whichever bit of the file is flipped, the result is an error at the start, a stop
/// with a clear message when the damaged data is read, or nothing: never a wrong answer.
@Suite(.serialized, .long) struct DamageTests {
  private static let seedCount: UInt64 =
    getenv("DAMAGE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? ShortForm.choose(1, otherwise: 10)

  /// Flips one bit after another, each in a new copy of the file. If a flip ends the process (LMDB on damaged pages, a
  /// damaged version when it is read), it ends only a child process, and the next child continues with the next flip.
  @Test("Data with a flipped bit is never served", arguments: 1...seedCount)
  func flippedBits(seed: UInt64) async throws {
    let trial = try FlipTrial.prepare(seed: seed)
    let path = trial.place.path
    var stops = 0
    while true {
      let result = await #expect(
        processExitsWith: .failure, observing: [\.standardErrorContent]
      ) { [path = path as String] in
        FlipTrial.run(in: path)
      }
      guard let result else { return }
      if result.exitStatus == .exitCode(FlipTrial.finished) { break }
      let message = String(decoding: result.standardErrorContent, as: UTF8.self)
      #expect(message.contains("leasehold stops: state file"), "\(result.exitStatus) \(message)")
      stops += 1
      try #require(stops <= FlipTrial.flipCount)
      try trial.noteStop()
    }
    let outcomes = try TemporaryDirectory.read("\(path)/outcomes")
    #expect(outcomes.count == FlipTrial.flipCount)
    #expect(outcomes.contains(UInt8(ascii: "r")), "some flip is refused at the start")
    for (number, outcome) in outcomes.enumerated() where outcome == UInt8(ascii: "w") {
      Issue.record("bit \(try trial.flip(number)) was served")
    }
  }

  @Test("A truncated file is refused", arguments: [0, 1, 100, 4_096, 8_191, 8_192, 20_000])
  func cutFile(length: Int) throws {
    var world = try EngineWorld(seed: 4)
    world.live(entries: 100)
    try world.commit()
    let copy = try world.copiedDirectory()
    let bytes = try TemporaryDirectory.read("\(copy.path)/data.mdb")
    try TemporaryDirectory.write(Array(bytes.prefix(length)), to: "\(copy.path)/data.mdb")
    let error = #expect(throws: StorageError.self) {
      try StateEngine.open(directory: copy.path, options: EngineOptions(unsafeNoSync: true))
    }
    guard case .corruptState(let file, _) = error else {
      Issue.record("\(String(describing: error))")
      return
    }
    #expect(file == "\(copy.path)/data.mdb")
    #expect("\(error!)".contains("restore this member from a snapshot"))
    #expect(try StateVerification.verify(directory: copy.path).problem != nil)
  }

  /// LMDB leaves out free pages at the end of its file. So the file may be shorter than its head says, up to the last page
  /// in use.
  @Test("A file that lacks only free pages is sound")
  func freePagesMissing() throws {
    var world = try EngineWorld(seed: 4)
    world.live(entries: 2_000)
    try world.commit()
    world.apply(.delete(DeleteRequest(.from(Bytes([0])))))
    for _ in 0..<4 {
      world.apply(.compact(revision: world.machine.keyspace.revision))
      while world.machine.advanceCompaction(maxKeys: .max) {}
      world.live(entries: 1)
      try world.commit()
    }
    let expected = try world.stateAfterKill()
    let copy = try world.copiedDirectory()
    var bytes = try TemporaryDirectory.read("\(copy.path)/data.mdb")
    var shorter = 0
    while true {
      bytes.removeLast(4_096)
      try TemporaryDirectory.write(bytes, to: "\(copy.path)/data.mdb")
      do {
        let (engine, machine) = try StateEngine.open(directory: copy.path, options: EngineOptions(unsafeNoSync: true))
        #expect(firstDifference(machine.encoded(), expected) == nil)
        engine.close()
      } catch {
        #expect("\(error)".contains("bytes where the head promises"), "\(error)")
        break
      }
      #expect(try StateVerification.verify(directory: copy.path).problem == nil)
      shorter += 1
    }
    #expect(shorter > 0, "the last page was in use")
  }

  @Test("A file of zeros is refused")
  func zeros() throws {
    let place = TemporaryDirectory()
    try TemporaryDirectory.write([UInt8](repeating: 0, count: 40_960), to: "\(place.path)/data.mdb")
    #expect(throws: StorageError.self) {
      try StateEngine.open(directory: place.path, options: EngineOptions(unsafeNoSync: true))
    }
  }

  /// A head page of an older transaction leads to an older state, which is valid in itself. The engine must reject it.
  @Test("An outdated head page is refused")
  func oldHead() throws {
    var world = try EngineWorld(seed: 4)
    var heads: [[UInt8]] = []
    for _ in 0..<4 {
      world.live(entries: 10)
      try world.commit()
      heads.append(Array(try TemporaryDirectory.read(world.file).prefix(8_192)))
    }
    for head in heads.dropLast() {
      let copy = try world.copiedDirectory()
      var bytes = try TemporaryDirectory.read("\(copy.path)/data.mdb")
      // The newer of the two head pages gets the older one's roots but keeps its transaction.
      let newer = heads.last!.loadWord(at: 144) > heads.last!.loadWord(at: 4_096 + 144) ? 0 : 4_096
      for offset in newer + 40..<newer + 144 { bytes[offset] = head[offset] }
      if Array(bytes.prefix(8_192)) == heads.last! { continue }
      try TemporaryDirectory.write(bytes, to: "\(copy.path)/data.mdb")
      #expect(throws: StorageError.self) {
        try StateEngine.open(directory: copy.path, options: EngineOptions(unsafeNoSync: true))
      }
    }
  }
}

extension [UInt8] {
  fileprivate func loadWord(at offset: Int) -> UInt64 {
    withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }
  }
}

/// One file, its state, and the remaining flips. All are on disk, so that child processes can continue the trial.
struct FlipTrial {
  /// A child's exit code when no flips remain.
  static let finished: Int32 = 7
  static let flipCount = 400

  let place: TemporaryDirectory

  static func prepare(seed: UInt64) throws -> FlipTrial {
    let place = TemporaryDirectory()
    var world = try EngineWorld(seed: seed)
    for _ in 0..<6 {
      world.live(entries: 60)
      try world.commit()
    }
    let bytes = try TemporaryDirectory.read(world.file)
    try TemporaryDirectory.write(bytes, to: "\(place.path)/sound")
    try TemporaryDirectory.write(world.machine.encoded(), to: "\(place.path)/state")
    var random = SeededGenerator(seed: seed &+ 100)
    var writer = ByteWriter()
    for _ in 0..<flipCount {
      // Prefer page and node headers, where a flip has the widest effect.
      let page = UInt64.random(in: 0..<UInt64(bytes.count / 4_096), using: &random)
      let offset = UInt64.random(in: 0..<(Bool.random(using: &random) ? 64 : 4_096), using: &random)
      writer.writeFixed((page * 4_096 + offset) * 8 + UInt64.random(in: 0..<8, using: &random))
    }
    try TemporaryDirectory.write(writer.bytes, to: "\(place.path)/flips")
    try TemporaryDirectory.write([], to: "\(place.path)/outcomes")
    return FlipTrial(place: place)
  }

  /// The position of the flipped bit in the file.
  func flip(_ number: Int) throws -> UInt64 {
    try TemporaryDirectory.read("\(place.path)/flips").withUnsafeBytes {
      $0.loadUnaligned(fromByteOffset: number * 8, as: UInt64.self)
    }
  }

  /// Records that the current flip has ended the process.
  func noteStop() throws {
    let outcomes = try TemporaryDirectory.read("\(place.path)/outcomes")
    try TemporaryDirectory.write(outcomes + [UInt8(ascii: "s")], to: "\(place.path)/outcomes")
  }

  /// Tries the remaining flips and records each outcome: `r` rejected, `n` no visible effect, `w` wrong.
  static func run(in path: String) -> Never {
    do {
      let sound = try TemporaryDirectory.read("\(path)/sound")
      let state = try TemporaryDirectory.read("\(path)/state")
      let flips = try TemporaryDirectory.read("\(path)/flips")
      var outcomes = try TemporaryDirectory.read("\(path)/outcomes")
      while outcomes.count < flips.count / 8 {
        let place = flips.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: outcomes.count * 8, as: UInt64.self) }
        var bytes = sound
        bytes[Int(place / 8)] ^= 1 << UInt8(place % 8)
        outcomes.append(try outcome(of: bytes, state, "\(path)/flip"))
        try TemporaryDirectory.write(outcomes, to: "\(path)/outcomes")
      }
      exit(finished)
    } catch {
      print("the trial itself failed: \(error)")
      exit(1)
    }
  }

  private static func outcome(of bytes: [UInt8], _ state: [UInt8], _ directory: String) throws -> UInt8 {
    try POSIXDisk().createDirectory(directory)
    try TemporaryDirectory.write(bytes, to: "\(directory)/data.mdb")
    // Ends a loop without an end. An idle process may wait long for its turns.
    alarm(600)
    do throws(StorageError) {
      let (engine, machine) = try StateEngine.open(
        directory: directory, options: EngineOptions(unsafeNoSync: true))
      defer { engine.close() }
      return machine.encoded() == state ? UInt8(ascii: "n") : UInt8(ascii: "w")
    } catch {
      return UInt8(ascii: "r")
    }
  }
}

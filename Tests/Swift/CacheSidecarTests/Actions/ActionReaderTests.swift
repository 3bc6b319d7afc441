import CacheSidecar
import Glibc
import HostSupport
import Keyspace
import Primitives
import SidecarCore
import TestSupport
import Testing

/// `refs=bazel` on a real state machine and a real folder: a client relies on blobs that it never asks for.
@Suite struct ActionReaderTests {
  private static let flag = "c:ttl=10s,window=1s,jitter=0,refs=bazel"

  private let folder = TemporaryDirectory()

  init() { for name in ["ac", "cas"] { mkdir(folder.file(name), 0o700) } }

  /// 64 digits that begin with this text.
  private func hash(_ start: String) -> String { start + String(repeating: "0", count: 64 - start.utf8.count) }
  private func blob(_ start: String) -> Bytes { Bytes("cas/" + hash(start)) }
  private func action(_ start: String) -> Bytes { Bytes("ac/" + hash(start)) }

  private func store(_ key: Bytes, _ content: [UInt8] = [1]) throws {
    try TemporaryDirectory.write(content, to: folder.file(String(decoding: key.array, as: UTF8.self)))
  }

  /// Stores an action with these output files, and the blobs unless `isWhole` is false.
  private func storeAction(_ name: String, outputs: [String], isWhole: Bool = true) throws {
    if isWhole { for output in outputs { try store(blob(output)) } }
    let message = ProtobufMessage { message in
      for output in outputs { message.file(2, output, hash(output)) }
    }
    try store(action(name), message.bytes)
  }

  private func fixture(_ flag: String = flag) async throws -> EntryFixture {
    let fixture = try await EntryFixture(flag)
    fixture.sidecar.actions.use(["c": CacheContent(folder: folder.path)])
    return fixture
  }

  /// Reads until nothing changes any more.
  private func read(_ fixture: EntryFixture) async -> ActionReader.Round {
    for _ in 0..<100 {
      let round = await fixture.sidecar.actions.round(fixture.cache)
      if round != .again { return round }
    }
    return .again
  }

  private func isLive(_ fixture: EntryFixture, _ key: Bytes) async throws -> Bool {
    try await fixture.record(key)?.state == .live
  }

  @Test("Hits on an action keep its files and everything in its trees, and all of them go after it")
  func keptOutputs() async throws {
    let fixture = try await fixture()
    let tree = ProtobufMessage { message in
      message.message(1) { $0.file(1, "leaf", hash("1eaf")) }
    }
    try store(blob("1eaf"))
    try store(blob("7ee"), tree.bytes)
    try store(blob("f11e"))
    let result = ProtobufMessage { message in
      message.file(2, "file", hash("f11e"))
      message.tree("tree", hash("7ee"))
    }
    try store(action("a"), result.bytes)
    let blobs = [blob("1eaf"), blob("7ee"), blob("f11e")]
    for key in blobs + [action("a")] { #expect(await fixture.register(key) == .registered) }
    #expect(await read(fixture) == .done)
    #expect(try await fixture.record(action("a"))?.refs == [blob("7ee"), blob("f11e")])
    #expect(try await fixture.record(blob("7ee"))?.refs == [blob("1eaf")])
    for _ in 0..<5 {
      fixture.node.advance(milliseconds: 6_000)
      #expect(await fixture.hit(action("a")) == .renewed)
      try await fixture.sidecar.scan()
    }
    for key in blobs { #expect(try await isLive(fixture, key), "\(key)") }
    for _ in 0..<3 {
      fixture.node.advance(milliseconds: 12_000)
      try await fixture.sidecar.scan()
    }
    let gone = try await fixture.journal().compactMap { $0.item.eviction(sequence: 1)?.entry.key }
    #expect(gone.first == action("a") && Set(gone.dropFirst()) == Set(blobs))
  }

  @Test("No blob expires while an action cannot be read, and all goes on when it can")
  func unreadable() async throws {
    let fixture = try await EntryFixture(Self.flag)
    try storeAction("a", outputs: ["b"])
    for key in [blob("b"), blob("c"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .failed, "nobody has said where the files are")
    for _ in 0..<3 {
      fixture.node.advance(milliseconds: 6_000)
      _ = await fixture.hit(action("a"))
      try await fixture.sidecar.scan()
    }
    for key in [blob("b"), blob("c")] { #expect(try await isLive(fixture, key)) }
    fixture.sidecar.actions.use(["c": CacheContent(folder: folder.path)])
    #expect(await read(fixture) == .done)
    fixture.node.advance(milliseconds: 6_000)
    _ = await fixture.hit(action("a"))
    fixture.node.advance(milliseconds: 6_000)
    try await fixture.sidecar.scan()
    #expect(try await isLive(fixture, blob("b")))
    #expect(try await !isLive(fixture, blob("c")), "no action needs it")
  }

  @Test("An action that is uploaded again is read again")
  func secondUpload() async throws {
    let fixture = try await fixture()
    try storeAction("a", outputs: ["b"])
    for key in [blob("b"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .done)
    try storeAction("a", outputs: ["c"])
    for key in [blob("c"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .done)
    #expect(try await fixture.record(action("a"))?.refs == [blob("c")])
  }

  @Test("An action with a missing output is evicted, so that clients run it again")
  func missingOutput() async throws {
    let fixture = try await fixture()
    try storeAction("a", outputs: ["b"])
    try storeAction("b", outputs: ["c"], isWhole: false)
    for key in [blob("b"), blob("c"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .done)
    _ = await fixture.register(action("b"))
    #expect(await read(fixture) == .done)
    #expect(try await isLive(fixture, action("a")))
    #expect(try await fixture.record(action("b"))?.state == .evicting(sequence: 1, reason: .cascade))
  }

  /// Until its references are stored, nothing protects an action against the deletion of its outputs.
  @Test("An action stays unread until its outputs are found after its references are stored")
  func deletedOutput() async throws {
    let first = try await fixture()
    try storeAction("a", outputs: ["b", "c"])
    for key in [blob("b"), blob("c"), action("a")] { _ = await first.register(key) }
    first.node.crash(afterTransitions: 2)
    #expect(await read(first) == .failed)
    let second = try await EntryFixture(Self.flag, node: VirtualNode(restarting: first.node))
    #expect(try await second.record(action("a"))?.refs == [blob("b"), blob("c")])
    #expect(unlink(folder.file("cas/" + hash("b"))) == 0)
    second.sidecar.actions.use(["c": CacheContent(folder: folder.path)])
    #expect(await read(second) == .done)
    #expect(try await !isLive(second, action("a")))
  }

  @Test("Files that are not results of actions stay as they are")
  func otherFiles() async throws {
    let fixture = try await fixture()
    try store(action("a"), Array("not a message".utf8))
    _ = await fixture.register(action("a"))
    #expect(await read(fixture) == .done)
    #expect(try await isLive(fixture, action("a")))
  }

  @Test("A wrong folder evicts nothing, and is reported")
  func wrongFolder() async throws {
    let fixture = try await EntryFixture(Self.flag)
    fixture.sidecar.actions.use(["c": CacheContent(folder: "/nowhere")])
    for key in [blob("b"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .failed)
    #expect(fixture.sidecar.actions.backlog(of: "c").problem == "none of them is there")
    #expect(try await isLive(fixture, action("a")))
    #expect(try await fixture.journal().isEmpty)
  }

  @Test("Actions from before refs=bazel are read, too")
  func earlierActions() async throws {
    let fixture = try await fixture("c:ttl=10s,window=1s,jitter=0")
    try storeAction("a", outputs: ["b"])
    for key in [blob("b"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .done)
    #expect(try await fixture.record(action("a"))?.refs == [])
    try await fixture.sidecar.take([try CachePolicy(flag: Self.flag)])
    #expect(await read(fixture) == .done)
    #expect(try await fixture.record(action("a"))?.refs == [blob("b")])
  }

  @Test("A tree with 10,000 files is kept as a whole")
  func largeTree() async throws {
    let fixture = try await fixture()
    let files = (0..<10_000).map { String($0 + 0x10_0000, radix: 16) }
    let tree = ProtobufMessage { message in
      message.message(1) { root in for file in files { root.file(1, file, hash(file)) } }
    }
    try store(blob("7ee"), tree.bytes)
    try store(action("a"), ProtobufMessage { $0.tree("tree", hash("7ee")) }.bytes)
    for file in files { try store(blob(file)) }
    let first = blob(files[0])
    for key in [first, blob("7ee"), action("a")] { _ = await fixture.register(key) }
    #expect(await read(fixture) == .done)
    let parts = try #require(try await fixture.record(blob("7ee"))?.refs)
    var carried: Set<Bytes> = []
    for part in parts { carried.formUnion(try await fixture.record(part)?.refs ?? []) }
    #expect(carried == Set(files.map(blob)))
    for _ in 0..<3 {
      fixture.node.advance(milliseconds: 6_000)
      _ = await fixture.hit(action("a"))
      try await fixture.sidecar.scan()
    }
    #expect(try await isLive(fixture, first))
  }
}

@Suite struct OwnReadsTests {
  @Test("Only the log's line about the sidecar's own download is not a use, and only once")
  func ownDownload() {
    let store = VirtualNode()
    let reads = OwnReads(clock: store.clock)
    #expect(!reads.claims("c", "ac/1", .hit))
    reads.expect(EntryName(cache: "c", key: "ac/1"))
    #expect(!reads.claims("c", "ac/1", .read(sizeBytes: 5)), "a complete download is a user's")
    #expect(!reads.claims("c", "ac/2", .hit) && !reads.claims("d", "ac/1", .hit))
    #expect(reads.claims("c", "ac/1", .hit))
    #expect(!reads.claims("c", "ac/1", .hit))
    reads.expect(EntryName(cache: "c", key: "ac/1"))
    store.advance(milliseconds: 60_000)
    #expect(!reads.claims("c", "ac/1", .hit), "it never came")
  }

  @Test("An opening that has had no event of its own is forgotten when the janitor has caught up with its end")
  func mergedOpening() async {
    let store = VirtualNode()
    let reads = OwnReads(clock: store.clock)
    let entry = EntryName(cache: "c", key: "ac/1")
    let download = EntryName(cache: "c", key: "ac/2")
    let janitor = Wakeup()
    reads.setWatcher(of: "c", janitor)
    reads.expect(download)
    await reads.opening(entry) {}
    var caughtUp = 0
    await reads.opening(entry) {
      caughtUp = reads.endedCount
      reads.forgetOpenings(of: "c", through: caughtUp)
      #expect(reads.expects(entry), "the second read is under way")
    }
    reads.forgetOpenings(of: "c", through: caughtUp)
    #expect(reads.expects(entry), "the event of the second read may still come")
    reads.forgetOpenings(of: "d", through: reads.endedCount)
    #expect(reads.expects(entry), "that was another cache's janitor")
    reads.forgetOpenings(of: "c", through: reads.endedCount)
    #expect(!reads.claims("c", "ac/1", .hit))
    #expect(reads.expects(download))
  }
}

import LeaseholdClient
import Testing
import TextFormats

@Suite("Leased cache: deletions") struct DeletionTests {
  let node: TestNode
  let store = MemoryStore()
  let log = TestLog()
  let gate = Gate()

  init() async throws { node = try await TestNode().start() }

  private func cache(on store: any BlobStore) -> LeasedCache {
    LeasedCache("blobs", at: node.address, store: store, logger: log.logger)
  }

  private func evict(_ key: String) async throws { try await node.call("DELETE", "/v1/caches/blobs/entries/\(key)") }

  @Test("A referrer is deleted before the blob that it needs, and other keys pass both")
  func referrerFirst() async throws {
    let cache = cache(on: HinderedStore(store: store, beforeDeletion: { if $0 == "action" { await gate.pass($0) } }))
    for key in ["output", "other"] { try await cache.upload(key) { await store.write([1], to: key) } }
    // These make a line of more than 64 KiB.
    let absent = (0..<100).map { String(repeating: "k", count: 1_000) + "\($0)" }
    try await cache.upload("action", refs: absent + ["output"]) { await store.write([1], to: "action") }
    // A shutdown ends the reports. An upload whose report is under way would veto its eviction.
    try await running(cache) { try await until { try await node.entries().count == 3 } }
    try await running(cache) {
      try await evict("output")
      try await until { await gate.arrivals == ["action"] }
      try await evict("other")
      try await until { try await !node.entries().contains("other 1") }
      let keys = try await store.keys()
      #expect(keys == ["action", "output"])
      await gate.open()
      try await until { try await node.entries().isEmpty }
    }
    #expect(try await store.keys() == [])
  }

  @Test("Refs that the node would refuse are refused before the blob is written")
  func invalidRefs() async {
    let long = String(repeating: "k", count: 1_024)
    for refs in [[""], Array(repeating: "k", count: 10_001), Array(repeating: long, count: 256)] {
      let kind = await failure {
        try await cache(on: store).upload("a", refs: refs) { await store.write([1], to: "a") }
      }
      #expect(kind == .invalidArgument)
    }
    #expect(await store.read("a") == nil)
  }

  @Test("A parked eviction comes again without a command")
  func parked() async throws {
    await store.write([1], to: "k")
    try await node.call("PUT", "/v1/caches/blobs/entries/k")
    let poll = "/v1/events?name=server-blobs&cache=blobs&limit=1"
    try await node.call("GET", poll)
    try await evict("k")
    try await until { try await node.call("GET", poll).status == 200 }
    try await node.call("POST", "/v1/ack?name=server-blobs", "term 1")
    try await until { try await node.list("/v1/subscribers", "subscribers").first?["parked"] == .integer(1) }
    try await running(cache(on: store)) { try await until { await store.read("k") == nil } }
  }

  @Test("Calls of the store that hang are logged, and hold up neither other keys nor the shutdown")
  func hangingCalls() async throws {
    var hindered = HinderedStore(store: store)
    hindered.beforeLook = { if $0 == "unseen" { await gate.pass($0) } }
    hindered.beforeDeletion = { if $0 == "stuck" { await gate.pass($0) } }
    hindered.disk = {
      await gate.pass("disk")
      return nil
    }
    let cache = cache(on: hindered)
    for key in ["stuck", "idle"] { await store.write([1], to: key) }
    try await running(cache) {
      try await until { try await node.entries().count == 2 }
      try await evict("stuck")
      try await cache.upload("unseen") { await store.write([1], to: "unseen") }
      try await until { await gate.arrivals.count == 3 }
      try await evict("idle")
      try await cache.upload("new") { await store.write([1], to: "new") }
      try await until { try await node.entries().dropLast() == ["new 1", "stuck 1"] }
      for action in ["look at a blob: \"unseen\"", "delete a blob: \"stuck\"", "measure its disk"] {
        try await until { log.lines(.warning).contains { $0.contains("slow to \(action)") } }
      }
    }
    await gate.open()
    try await running(cache) { try await until { try await node.entries() == ["new 1", "unseen 1"] } }
  }
}

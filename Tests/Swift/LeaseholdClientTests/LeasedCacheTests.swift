import Foundation
import LeaseholdClient
import ServiceLifecycle
import Synchronization
import Testing

/// Runs the service while `body` runs, and then shuts it down gracefully.
func running(_ cache: LeasedCache, _ body: () async throws -> Void) async throws {
  let group = ServiceGroup(services: [cache], logger: TestLog().logger)
  async let ended: Void = group.run()
  try await body()
  await group.triggerGracefulShutdown()
  try await ended
}

@Suite("Leased cache") struct LeasedCacheTests {
  let node = TestNode()
  let store = MemoryStore()
  let log = TestLog()

  private func cache(
    _ name: String = "blobs", beforeDeletion: @escaping @Sendable (String) async throws -> Void = { _ in }
  ) -> LeasedCache {
    LeasedCache(
      name, at: node.address, store: HinderedStore(store: store, beforeDeletion: beforeDeletion), logger: log.logger)
  }

  @Test("It serves before the node starts, gives each blob a lease, and deletes it when that expires")
  func life() async throws {
    await store.write([1], to: "./old")
    let cache = cache()
    try await running(cache) {
      for key in ["..", "{\"\n\0"] { try await cache.upload(key) { await store.write([1, 2], to: key) } }
      try await until { log.lines(.debug).count > 3 }
      #expect(log.lines(.warning).count == 1)
      try await node.start()
      try await until { try await node.entries() == [".. 2", "./old 1", "{\"\n\0 2"] }
      try await node.call("PUT", "/v1/caches/blobs?apply=now", #"{"ttl":"1s"}"#)
      try await until { try await node.entries().isEmpty }
      try await store.forEachBlob { Issue.record("\($0.key) stays") }
      #expect(log.lines(.error) == [])
    }
  }

  @Test("A start corrects the size of a blob whose second upload was never reported")
  func overwritten() async throws {
    try await node.start()
    try await node.call("POST", "/v1/caches/blobs/entries", #"[{"key":"..","size":1}]"#)
    for number in 0..<2_100 { await store.write([1], to: "older/\(number)") }
    await store.write([1, 2, 3], to: "..")
    try await running(cache()) { try await until { try await node.entries("limit=1") == [".. 3"] } }
  }

  @Test("A graceful shutdown reports the last uploads")
  func flush() async throws {
    try await node.start()
    let cache = cache()
    try await running(cache) {
      try await cache.upload("a") { await store.write([1], to: "a") }
      try await until { try await node.entries() == ["a 1"] }
      try await cache.upload("b") { await store.write([1], to: "b") }
    }
    #expect(try await node.entries() == ["a 1", "b 1"])
  }

  @Test("A slow deletion delays only the upload of its own key, and one that throws is repeated")
  func hinderedDeletions() async throws {
    struct Busy: Error {}
    try await node.start()
    let attempts = Mutex<[String]>([])
    let isSlow = Mutex(true)
    let cache = cache { key in
      let isFirst = attempts.withLock { !$0.contains(key) }
      attempts.withLock { $0.append(key) }
      if key == "failing", isFirst { throw Busy() }
      if key == "slow" { try await until { isSlow.withLock { !$0 } } }
    }
    for key in ["slow", "failing"] { await store.write([1], to: key) }
    try await running(cache) {
      try await until { try await node.entries().count == 2 }
      try await node.call("DELETE", "/v1/caches/blobs/entries/slow")
      try await until { attempts.withLock { $0 == ["slow"] } }
      let upload = Task { try await cache.upload("slow") { await store.write([2, 2], to: "slow") } }
      try await node.call("DELETE", "/v1/caches/blobs/entries/failing")
      try await cache.upload("other") { await store.write([1], to: "other") }
      try await until { try await node.entries("state=live") == ["other 1"] }
      isSlow.withLock { $0 = false }
      try await upload.value
      try await until { try await node.entries() == ["other 1", "slow 2"] }
    }
    #expect(await store.read("failing") == nil)
    #expect(await store.read("slow") == [2, 2])
    #expect(log.lines(.error).map { $0.contains("\"failing\": Busy") } == [true])
  }

  @Test("A key that could never expire is refused before its blob is written")
  func invalidKeys() async {
    for key in ["", String(repeating: "k", count: 1_025)] {
      #expect(await failure { try await cache().upload(key) { await store.write([1], to: key) } } == .invalidArgument)
      #expect(await store.read(key) == nil)
    }
  }

  @Test("A mistyped cache gives one error that names the right one, and leaves no subscriber")
  func mistypedCache() async throws {
    try await node.start()
    try await running(cache("blbos")) {
      let line = try await log.onlyError()
      #expect(line.contains("blbos") && line.contains("blobs"))
    }
    #expect(try await node.list("/v1/subscribers", "subscribers").isEmpty)
  }

  @Test("A name that another server has taken gives one error")
  func takenName() async throws {
    try await node.start()
    try await running(LeasedCache("blobs", at: node.address, store: MemoryStore(), logger: TestLog().logger)) {
      try await running(cache()) {
        let line = try await log.onlyError()
        #expect(line.contains("another server has the subscriber's name server-blobs"))
        try await until {
          try await node.list("/v1/findings", "findings").contains { $0["kind"] == .text("shared-name") }
        }
      }
    }
  }
}

import LeaseholdClient
import Synchronization
import Testing
import TextFormats

@Suite("Leased cache: limits") struct LimitTests {
  let node = TestNode()
  let store = MemoryStore()
  let log = TestLog()
  let blob = [UInt8](repeating: 0, count: 10_000)

  private func cache(on store: any BlobStore) -> LeasedCache {
    LeasedCache("blobs", at: node.address, store: store, logger: log.logger)
  }

  private func awaitAtMost(_ count: Int) async throws {
    try await until { try await store.keys().count <= count }
    try await until { try await node.entries("limit=1000") == store.keys().map { "\($0) \(blob.count)" } }
  }

  @Test("A store that is adopted above its limit loses its oldest blobs, and the others get a full lease")
  func adoption() async throws {
    try await node.start(policy: "ttl=7d,jitter=0,size=1MB")
    let keys = (100..<300).map { "\($0)" + ($0.isMultiple(of: 5) ? "-new" : "-old") }
    for key in keys { await store.write(blob, to: key) }
    let aged = HinderedStore(store: store, ageSeconds: { $0.hasSuffix("old") ? 90 * 86_400 : 3_600 })
    try await running(cache(on: aged)) { try await awaitAtMost(100) }
    #expect(try await store.keys().count { $0.hasSuffix("new") } == 40)
    for entry in try await node.list("/v1/caches/blobs/entries", "entries") {
      let remainingSeconds = entry["remaining"].flatMap { Double($0.jsonText) } ?? 0
      #expect(remainingSeconds > 604_800)
    }
  }

  @Test("In a cache that has entries, a limit takes old listed blobs before those that were used")
  func lateAdoption() async throws {
    try await node.start(policy: "ttl=1h,window=1s,size=1MB")
    let used = (100..<150).map { "\($0)-used" }
    let uploader = cache(on: store)
    try await running(uploader) {
      for key in used { try await uploader.upload(key) { await store.write(blob, to: key) } }
      try await until { try await node.entries("limit=1000").count == used.count }
    }
    try await until {
      let entries = try await node.list("/v1/caches/blobs/entries", "entries")
      return entries.allSatisfy { entry in entry["idle"].flatMap { Double($0.jsonText) } ?? 0 > 4 }
    }
    for number in 100..<200 { await store.write(blob, to: "\(number)-old") }
    let aged = HinderedStore(store: store, ageSeconds: { $0.hasSuffix("old") ? 365 * 86_400 : 0 })
    try await running(cache(on: aged)) { try await awaitAtMost(100) }
    #expect(try await store.keys().filter { $0.hasSuffix("used") } == used)
  }

  @Test("After a restore, an entry that the first listing lacks stops counting")
  func restore() async throws {
    try await node.start()
    try await node.call("POST", "/v1/caches/blobs/entries", #"[{"key":"gone","size":1},{"key":"kept","size":1}]"#)
    node.kill()
    try await node.start(flags: ["--force-new-cluster"])
    await store.write(blob, to: "kept")
    try await running(cache(on: store)) {
      try await until { try await node.entries() == ["gone 0", "kept \(blob.count)"] }
    }
  }

  @Test("A store with slow deletions gets sixteen at once, and returns below its limit")
  func slowStore() async throws {
    try await node.start(policy: "ttl=7d,size=1MB")
    let gate = Gate()
    let cache = cache(on: HinderedStore(store: store, beforeDeletion: { await gate.pass($0) }))
    try await running(cache) {
      for key in (100..<300).map(String.init) { try await cache.upload(key) { await store.write(blob, to: key) } }
      try await until { try await node.entries("state=evicting").count == 100 }
      try await until { await gate.arrivals.count == 16 }
      await gate.open()
      try await awaitAtMost(100)
    }
  }

  @Test("A blob that the server has deleted no longer counts, unless it has been uploaded again")
  func ownDeletion() async throws {
    try await node.start()
    let cache = cache(on: store)
    try await running(cache) {
      for key in ["..", "again"] { try await cache.upload(key) { await store.write([1], to: key) } }
      try await until { try await node.entries() == [".. 1", "again 1"] }
      node.kill()
      for key in ["..", "again", "unknown"] {
        await store.deleteBlob(forKey: key)
        cache.deleted(key)
      }
      try await cache.upload("again") { await store.write([1, 2], to: "again") }
      try await node.start()
      try await until { try await node.entries() == ["again 2"] }
    }
    #expect(try await store.keys() == ["again"])
    #expect(log.lines(.error) == [])
  }

  @Test("A minimum of free space gives one warning if the store does not measure its disk", arguments: [false, true])
  func unmeasuredDisk(isMeasured: Bool) async throws {
    try await node.start(policy: "ttl=7d,size=free=15%")
    let count = Atomic(0)
    var hindered = HinderedStore(store: store)
    hindered.disk = {
      count.add(1, ordering: .relaxed)
      return isMeasured ? try await store.diskSpace() : nil
    }
    try await running(cache(on: hindered)) { try await until { count.load(ordering: .relaxed) >= 3 } }
    #expect(log.lines(.warning).count { $0.contains("func diskSpace()") } == (isMeasured ? 0 : 1))
  }
}

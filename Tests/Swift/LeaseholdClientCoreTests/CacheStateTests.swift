import LeaseholdClientCore
import Primitives
import Testing
import TextFormats

@Suite("Leased cache: decisions") struct CacheStateTests {
  /// The lines that answer an event about the key `k`, whose last known use is at second 10.
  private func answers(to fields: String, written: Int64? = 10, after: (inout CacheState) -> Void) throws -> [String] {
    var state = CacheState()
    after(&state)
    let message = try JSONValue(parsing: #"{"seq":7,"key":"k","used":"1970-01-01T00:00:10Z",\#(fields)}"#.utf8)
    state.receive([try #require(CacheEvent(message))])
    if let order = state.claimOrder(), state.decide(order, writtenSeconds: written) {
      state.finish(order, .deleted(bytes: 1))
    }
    return state.beginRound(atMilliseconds: 0).answers.filter { $0 != .kick }.map(\.line)
  }

  @Test(
    "An upload keeps its blob from every order, and a hit only from one that is not explicit",
    arguments: [
      (#""t":"evict","why":"expired""#, "ack 7 gone", "keep 7", "keep 7"),
      (#""t":"evict","why":"unheard-of""#, "ack 7 gone", "keep 7", "keep 7"),
      (#""t":"evict","why":"deleted""#, "ack 7 gone", "ack 7 gone", "keep 7"),
      (#""t":"evict","why":"cascade""#, "ack 7 gone", "ack 7 gone", "keep 7"),
      (#""t":"cancel","of":5,"why":"deleted""#, "ack 5 7 gone", "ack 5 7 gone", "ack 7"),
      (#""t":"cancel","of":5"#, "ack 7", "ack 7", "ack 7"),
      (#""t":"unheard-of""#, "ack 7", "ack 7", "ack 7"),
    ])
  func table(event: String, idle: String, hit: String, uploaded: String) throws {
    #expect(try answers(to: event) { _ in } == [idle])
    #expect(try answers(to: event) { $0.hit("k") } == [hit])
    #expect(try answers(to: event) { $0.note(.upload, of: "k") } == [uploaded])
    #expect(try answers(to: event, written: 11) { _ in } == [uploaded])
    #expect(try answers(to: event, written: nil) { _ in } == ["ack 7"])
  }

  @Test("A hit that the sidecar has refused, because another server has deleted its copy, still keeps the blob")
  func refusedHit() throws {
    let lines = try answers(to: #""t":"evict","why":"expired""#) { state in
      state.hit("k")
      var round = state.beginRound(atMilliseconds: 0)
      round.reports = []
      state.endRound(unsent: round, refused: ["k"])
    }
    #expect(lines == ["keep 7"])
  }

  @Test("Hits beyond the bound of memory are reported after the next listing")
  func overflow() {
    var bounds = CacheState.Bounds()
    bounds.backlogBytes = 1_000
    var state = CacheState(bounds)
    let keys = (0..<500).map { Bytes("k\($0)") }
    for key in keys.prefix(250) { state.hit(key) }
    #expect(state.unreportedUses <= 11)
    var hits: Set<Bytes> = []
    state.beginListing(atMilliseconds: 0)
    for key in keys {
      var round = state.beginRound(atMilliseconds: 0)
      hits.formUnion(round.reports.filter { $0.use == .hit }.map(\.key))
      round.reports = []
      state.endRound(unsent: round, refused: [])
      _ = state.adopt(key, size: 1)
    }
    state.endListing(isComplete: true)
    #expect(hits == Set(keys.prefix(250)))
    #expect(!state.needsListing)
  }
}

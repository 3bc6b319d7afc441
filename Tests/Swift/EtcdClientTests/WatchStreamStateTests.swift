import EtcdAPI
import EtcdClient
import Foundation
import Testing

/// The watches of one stream, message by message.
@Suite("EtcdClient: watches, message by message") struct WatchStreamStateTests {
  private typealias Action = WatchStreamState.Action

  private func target(_ key: String = "k", from revision: Int64? = nil) -> WatchTarget {
    WatchTarget(range: .prefix(key), options: .init(startRevision: revision))
  }

  private func created(_ id: Int64, at revision: Int64) -> EtcdWatchResponse {
    var response = EtcdWatchResponse()
    response.watchID = id
    response.created = true
    response.header.revision = revision
    return response
  }

  private func events(_ id: Int64, _ revisions: [Int64], isFragment: Bool = false) -> EtcdWatchResponse {
    var response = EtcdWatchResponse()
    response.watchID = id
    response.fragment = isFragment
    response.header.revision = 1_000
    response.events = revisions.enumerated().map { index, revision in
      var event = EtcdEvent()
      event.kv.key = Data("k\(index)".utf8)
      event.kv.modRevision = revision
      return event
    }
    return response
  }

  /// The revisions of the delivered events and the revision of each batch; `[]` for a batch without events.
  private func delivered(_ actions: [Action]) -> [String] {
    actions.compactMap { action in
      guard case .deliver(let key, let batch, _) = action else { return nil }
      return "\(key): \(batch.events.map(\.revision)) up to \(batch.revision)"
    }
  }

  private func starts(_ actions: [Action]) -> [Int64] {
    var starts: [Int64] = []
    for case .request(let request) in actions {
      if case .createRequest(let create) = request.requestUnion { starts.append(create.startRevision) }
    }
    return starts
  }

  private func cancels(_ actions: [Action]) -> [Int64] {
    actions.compactMap { action in
      guard case .request(let request) = action, case .cancelRequest(let cancel) = request.requestUnion else {
        return nil
      }
      return cancel.watchID
    }
  }

  @Test("A new watch begins after its creation's revision, and resumes after the delivered one")
  func resume() {
    var table = WatchStreamState()
    #expect(table.add(7, target()).isEmpty)
    #expect(starts(table.opened()) == [0])
    #expect(delivered(table.received(created(1, at: 10), bytes: 1)) == ["7: [] up to 10"])
    table.lost()
    // Nothing has happened so far, and later events must not be missed.
    #expect(starts(table.opened()) == [11])
    // The consumer learns only once where the watch begins.
    #expect(table.received(created(2, at: 15), bytes: 1).isEmpty)
    #expect(delivered(table.received(events(2, [12, 12, 14]), bytes: 1)) == ["7: [12, 12, 14] up to 14"])
    table.lost()
    #expect(starts(table.opened()) == [15])
    _ = table.received(created(3, at: 15), bytes: 1)
    // Repeated events are dropped.
    #expect(delivered(table.received(events(3, [14, 15]), bytes: 1)) == ["7: [15] up to 15"])
  }

  @Test("Each watch has the ID of its answer, and gets only the events in its range")
  func identifiers() {
    var table = WatchStreamState()
    _ = table.add(1, target("other", from: 3))
    _ = table.add(2, target(from: 4))
    #expect(starts(table.opened()) == [3])
    #expect(starts(table.received(created(0, at: 9), bytes: 1)) == [4])
    _ = table.received(created(1, at: 9), bytes: 1)
    #expect(delivered(table.received(events(1, [5]), bytes: 1)) == ["2: [5] up to 5"])
    #expect(table.received(events(0, [6]), bytes: 1).isEmpty)
    #expect(cancels(table.remove(1)) == [0])
  }

  @Test("A watch that is given up before its answer is cancelled by the ID of that answer")
  func earlyEnd() {
    var table = WatchStreamState()
    _ = table.add(1, target(from: 5))
    _ = table.opened()
    #expect((table.park(1) + table.unpark(1)).isEmpty)
    let actions = table.received(created(7, at: 9), bytes: 1)
    #expect(cancels(actions) == [7])
    #expect(starts(actions) == [5])
    #expect(table.remove(1).isEmpty)
    #expect(cancels(table.received(created(8, at: 9), bytes: 1)) == [8])
  }

  @Test("A fragmented revision is delivered once, as a whole, wherever the stream breaks")
  func fragments() {
    let pieces: [([Int64], Bool)] = [([5, 6], true), ([6, 6], true), ([6, 7], true), ([7], true), ([8], false)]
    for cut in 0...pieces.count {
      var table = WatchStreamState()
      var seen: [Int64] = []
      func note(_ actions: [Action]) {
        for case .deliver(_, let batch, _) in actions { seen += batch.events.map(\.revision) }
      }
      _ = table.add(1, target(from: 5))
      _ = table.opened()
      _ = table.received(created(1, at: 4), bytes: 1)
      for piece in pieces[..<cut] { note(table.received(events(1, piece.0, isFragment: piece.1), bytes: 1)) }
      if cut < pieces.count {
        table.lost()
        let start = starts(table.opened())[0]
        _ = table.received(created(2, at: 8), bytes: 1)
        // The server repeats everything from the first incomplete revision.
        note(table.received(events(2, [5, 6, 6, 6, 6, 7, 7, 8].filter { $0 >= start }), bytes: 1))
      }
      #expect(seen == [5, 6, 6, 6, 6, 7, 7, 8], "cut before piece \(cut)")
    }
  }

  @Test("A watch's progress moves its position; that of the whole stream does not")
  func progress() {
    var table = WatchStreamState()
    _ = table.add(1, target(from: 5))
    _ = table.opened()
    _ = table.received(created(1, at: 20), bytes: 1)
    var progress = EtcdWatchResponse()
    progress.watchID = 1
    progress.header.revision = 20
    #expect(delivered(table.received(progress, bytes: 1)) == ["1: [] up to 20"])
    // The same revision again is also an answer; an older one is not. Some servers report the progress of the whole
    // stream too early, so that only counts if it was requested.
    #expect(delivered(table.received(progress, bytes: 1)) == ["1: [] up to 20"])
    progress.header.revision = 19
    #expect(table.received(progress, bytes: 1).isEmpty)
    progress.watchID = -1
    progress.header.revision = 30
    #expect(table.received(progress, bytes: 1).isEmpty)
    #expect(table.requestProgress().count == 1)
    #expect(delivered(table.received(progress, bytes: 1)) == ["1: [] up to 30"])
    table.lost()
    #expect(table.requestProgress().isEmpty)
    #expect(starts(table.opened()) == [31])
  }

  @Test("Progress of the whole stream counts if the server answers in order")
  func versions() {
    let answers = ["3.4.23", "3.4.25", "3.5.1", "3.5.7", "3.5.8", "3.5.21", "3.6.0-rc.1", "4.0.0", "x", "3.5"].map {
      ServerVersion($0)?.answersProgressInOrder
    }
    #expect(answers == [false, true, false, false, true, true, true, true, nil, nil])
  }

  @Test("The watch of a slow consumer is cancelled, and resumed at the consumer's position")
  func parking() {
    var table = WatchStreamState()
    _ = table.add(1, target(from: 5))
    _ = table.opened()
    _ = table.received(created(1, at: 9), bytes: 1)
    #expect(delivered(table.received(events(1, [5, 6], isFragment: true), bytes: 1)) == ["1: [5] up to 5"])
    #expect(cancels(table.park(1)) == [1])
    #expect(table.park(1).isEmpty)
    // Events that were on their way are delivered later.
    #expect(table.received(events(1, [6, 7]), bytes: 1).isEmpty)
    table.lost()
    #expect(table.opened().isEmpty)
    #expect(starts(table.unpark(1)) == [6])
    _ = table.received(created(2, at: 9), bytes: 1)
    #expect(cancels(table.remove(1)) == [2])
    #expect(table.isEmpty)
  }

  @Test("A watch ends after a compaction or refusal, and survives an expired token")
  func ends() {
    var table = WatchStreamState()
    for key in 1...4 { _ = table.add(key, target()) }
    _ = table.opened()
    var compacted = EtcdWatchResponse()
    compacted.watchID = 2
    compacted.canceled = true
    compacted.compactRevision = 9
    _ = table.received(created(1, at: 3), bytes: 1)
    _ = table.received(created(2, at: 3), bytes: 1)
    #expect(table.received(compacted, bytes: 1) == [.end(2, .compacted(compactRevision: 9))])
    var refused = EtcdWatchResponse()
    refused.watchID = -1
    refused.created = true
    refused.canceled = true
    refused.cancelReason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    #expect(
      table.received(refused, bytes: 1).first
        == .end(3, .refused(.init(code: .permissionDenied, message: "etcdserver: permission denied"))))
    #expect(table.removeAll() == [1, 4])
  }

  @Test("A refusal for lack of rights counts only after a new token")
  func tokens() {
    var table = WatchStreamState(hasCredentials: true)
    for key in 1...2 { _ = table.add(key, target()) }
    _ = table.opened()
    _ = table.received(created(1, at: 3), bytes: 1)
    var refused = EtcdWatchResponse()
    refused.watchID = -1
    refused.created = true
    refused.canceled = true
    refused.cancelReason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
    #expect(table.received(refused, bytes: 1) == [.renewToken])
    table.lost()
    #expect(starts(table.opened()) == [4])
    #expect(starts(table.received(created(3, at: 5), bytes: 1)) == [0])
    #expect(
      table.received(refused, bytes: 1) == [
        .end(2, .refused(.init(code: .unauthenticated, message: "etcdserver: invalid auth token")))
      ])
  }

  @Test("Damaged messages do not crash the client", arguments: 0..<10 as Range<UInt64>)
  func fuzz(_ seed: UInt64) throws {
    var random = Seeded(state: seed)
    let valid: [[UInt8]] = try [created(1, at: 3), events(1, [4, 5], isFragment: true), events(2, [5])].map {
      try $0.serializedBytes()
    }
    for _ in 0..<200 {
      var table = WatchStreamState()
      for key in 1...3 { _ = table.add(key, target(from: 2)) }
      _ = table.opened()
      var next: [Int: Int64] = [:]
      for _ in 0..<8 {
        var bytes = valid.randomElement(using: &random)!
        for _ in 0..<Int.random(in: 0...4, using: &random) {
          bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
        }
        guard let message = try? EtcdWatchResponse(wire: .init(bytes: bytes)) else { continue }
        for case .deliver(let key, let batch, _) in table.received(message, bytes: bytes.count) {
          // Revisions never go backwards, whatever the server sends.
          #expect(batch.events.allSatisfy { $0.revision >= next[key] ?? 0 })
          next[key] = batch.revision &+ 1
        }
      }
    }
  }
}

/// SplitMix64, a pseudorandom generator with a seed.
struct Seeded: RandomNumberGenerator {
  var state: UInt64
  mutating func next() -> UInt64 {
    state &+= 0x9e37_79b9_7f4a_7c15
    var z = state
    z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
    z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
    return z ^ (z >> 31)
  }
}

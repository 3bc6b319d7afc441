import Keyspace
import Primitives
import ShortForm
import TestSupport
import Testing

@Suite("A keyspace and its model")
struct ModelTests {
  @Test("Every result, event, range, history and compaction agrees", arguments: 1...12)
  func agreesWithModel(seed: UInt64) throws {
    var random = RandomRequests(seed: seed)
    var trial = Trial()
    trial.leases = [1, 2, 3]
    var model = NaiveKeyspace()
    for step in 0..<400 {
      try perform(&trial, &model, &random)
      #expect(trial.revision == model.revision)
      if step % 50 == 0 {
        #expect(trial.keyspace.keyCount == model.state(at: .max).count)
        let copy = try Keyspace(encoded: trial.keyspace.encoded())
        #expect(firstDifference(copy.encoded(), trial.keyspace.encoded()) == nil)
        #expect(try copy.hash(at: 0) == trial.keyspace.hash(at: 0))
        if seed % 2 == 0 { trial.keyspace = copy }
      }
    }
    #expect(firstDifference(trial.events, model.changes) == nil)
  }

  @Test("Results also agree while versions leave memory", arguments: 21...40)
  func agreesWithModelOverArchive(seed: UInt64) throws {
    var random = RandomRequests(seed: seed)
    var (trial, model) = (Trial(), NaiveKeyspace())
    trial.leases = [1, 2, 3]
    var engine = MemoryEngine()
    var twin = Trial()  // gets the same operations and never archives anything
    var held: [(keyspace: Keyspace, bytes: [UInt8])] = []
    for step in 0..<400 {
      switch Int.random(in: 0..<100, using: &random.generator) {
      case ..<10: if engine.pending == nil { engine.cut(&trial.keyspace) }
      case ..<20: engine.commit(&trial.keyspace)
      case ..<22: engine.rebase(&trial.keyspace)
      case ..<24: held.append((trial.keyspace, trial.keyspace.encoded()))
      case ..<26:
        if engine.pending == nil {
          engine.cut(&trial.keyspace)
          engine.commit(&trial.keyspace)
          let loaded = try engine.load()
          #expect(firstDifference(loaded.encoded(), trial.keyspace.encoded()) == nil)
          #expect(loaded.keyCount == trial.keyspace.keyCount)
          #expect(loaded.sizeInBytes == trial.keyspace.sizeInBytes)
          trial.keyspace = loaded
        }
      default: try perform(&trial, &model, &random)
      }
      #expect(trial.revision == model.revision)
      if step % 20 == 0 {
        twin.keyspace = try Keyspace(encoded: trial.keyspace.encoded())
        #expect(firstDifference(twin.keyspace.encoded(), trial.keyspace.encoded()) == nil)
        #expect(try twin.keyspace.hash(at: 0) == trial.keyspace.hash(at: 0))
        #expect(twin.keyspace.keyCount == trial.keyspace.keyCount)
        #expect(twin.keyspace.keyCount == model.state(at: .max).count)
        for (keyspace, bytes) in held { #expect(firstDifference(keyspace.encoded(), bytes) == nil) }
      }
    }
    #expect(firstDifference(trial.events, model.changes) == nil)
    engine.commit(&trial.keyspace)
    while trial.keyspace.compactStep(maxKeys: 7) {}
    engine.cut(&trial.keyspace)
    engine.commit(&trial.keyspace)
    #expect(trial.keyspace.recentBytes == 0)
    #expect(trial.keyspace.uncutBytes == 0)
    let kept = try Keyspace(encoded: trial.keyspace.encoded())
    #expect(trial.keyspace.sizeInBytes == kept.sizeInBytes)
  }

  @Test("Previous records are returned on request and change nothing else", arguments: 61...70)
  func previousWhereWanted(seed: UInt64) throws {
    var random = RandomRequests(seed: seed)
    var (trial, model) = (Trial(), NaiveKeyspace())
    trial.leases = [1, 2, 3]
    var engine = MemoryEngine()
    for _ in 0..<400 {
      trial.keyspace.keysWithPrevious =
        Bool.random(using: &random.generator) ? .none : .ranges([random.range(), random.range()])
      let first = trial.events.count
      try perform(&trial, &model, &random)
      for (event, wanted) in zip(trial.events[first...], model.changes[first...]) {
        #expect((event.kind, event.record) == (wanted.kind, wanted.record))
        #expect(event.previousLease == wanted.previousLease)
        let isWanted = trial.keyspace.keysWithPrevious.contains(event.record.key)
        #expect(event.previous == wanted.previous || event.previous == nil && !isWanted)
      }
      #expect(trial.events.count == model.changes.count)
      if engine.pending == nil, Int.random(in: 0..<10, using: &random.generator) == 0 {
        engine.cut(&trial.keyspace)
        engine.commit(&trial.keyspace)
        if Bool.random(using: &random.generator) { trial.keyspace = try engine.load() }
      }
    }
  }

  /// Performs one random operation or query on both.
  private func perform(_ trial: inout Trial, _ model: inout NaiveKeyspace, _ random: inout RandomRequests) throws {
    switch Int.random(in: 0..<100, using: &random.generator) {
    case ..<60: try change(&trial, &model, &random)
    case ..<64: try compact(&trial, &model, &random)
    case ..<70: trial.keyspace.compactStep(maxKeys: .random(in: 1...10, using: &random.generator))
    case ..<88:
      let query = random.query(around: model.revision)
      let mine = try outcome { try trial.keyspace.range(query) }
      let theirs = try outcome { try model.range(query) }
      #expect(mine == theirs)
    default: try compareHistory(trial, model, &random)
    }
  }

  private func change(_ trial: inout Trial, _ model: inout NaiveKeyspace, _ random: inout RandomRequests) throws {
    let leases = trial.leases
    let request: TransactionRequest
    switch Int.random(in: 0..<10, using: &random.generator) {
    case ..<5:
      let put = random.put()
      let mine = try outcome { try trial.keyspace.put(put, leaseExists: leases.contains, events: &trial.events) }
      let theirs = try outcome {
        try model.transact(TransactionRequest(success: [.put(put)]), leaseExists: leases.contains)
      }
      switch (mine, theirs) {
      case (.success(let previous), .success(let result)): #expect(result.results == [.put(previous: previous)])
      // A single put checks its lease first, a put in a transaction its key.
      case (.failure(let mine), .failure(let theirs)): #expect(mine == theirs || mine == .leaseNotFound)
      default: Issue.record("\(mine) but \(theirs)")
      }
      return
    case ..<7:
      let delete = random.delete()
      let mine = trial.keyspace.delete(delete, events: &trial.events)
      let theirs = try model.transact(TransactionRequest(success: [.delete(delete)]), leaseExists: leases.contains)
      #expect(theirs.results == [.delete(mine)])
      return
    case 7:
      return Bool.random(using: &random.generator)
        ? try deleteUnchanged(&trial, &model, &random) : try putUnchanged(&trial, &model, &random)
    default: request = random.transaction(around: model.revision, depth: 2)
    }
    let mine = try outcome { try trial.keyspace.transact(request, leaseExists: leases.contains, events: &trial.events) }
    let theirs = try outcome { try model.transact(request, leaseExists: leases.contains) }
    #expect(mine == theirs)
  }

  /// Deletes some unchanged keys, some changed ones and some missing ones. The model runs one transaction with a nested
  /// one for each key.
  private func deleteUnchanged(
    _ trial: inout Trial, _ model: inout NaiveKeyspace, _ random: inout RandomRequests
  ) throws {
    let state = model.state(at: .max)
    let items = Set((0..<6).map { _ in random.key() }).sorted().map { key in
      let isRight = Bool.random(using: &random.generator)
      return DeleteUnchangedRequest.Item(key, modRevision: isRight ? state[key]?.modRevision ?? 1 : model.revision + 1)
    }
    let staying = trial.keyspace.delete(DeleteUnchangedRequest(items: items), events: &trial.events)
    let theirs = try model.transact(
      TransactionRequest(
        success: items.map { item in
          .transaction(
            TransactionRequest(
              comparisons: [Comparison(.single(item.key), .equal, .modRevision(item.modRevision))],
              success: [.delete(DeleteRequest(.single(item.key)))]))
        }), leaseExists: { _ in true })
    #expect(staying == undone(theirs))
  }

  /// The same for writes, each of which requires another key to be absent.
  private func putUnchanged(
    _ trial: inout Trial, _ model: inout NaiveKeyspace, _ random: inout RandomRequests
  ) throws {
    let state = model.state(at: .max)
    let items = Set((0..<6).map { _ in random.key() }).sorted().compactMap { key in
      state[key].map { current in
        let isRight = Bool.random(using: &random.generator)
        return PutUnchangedRequest.Item(
          key, modRevision: isRight ? current.modRevision : model.revision + 1, value: "new", absentKey: random.key())
      }
    }
    let staying = trial.keyspace.put(PutUnchangedRequest(items: items), events: &trial.events)
    let theirs = try model.transact(
      TransactionRequest(
        success: items.map { item in
          .transaction(
            TransactionRequest(
              comparisons: [
                Comparison(.single(item.key), .equal, .modRevision(item.modRevision)),
                Comparison(.single(item.absentKey), .equal, .createRevision(0)),
              ], success: [.put(PutRequest(item.key, item.value))]))
        }), leaseExists: { _ in true })
    #expect(staying == undone(theirs))
  }

  /// The positions of the nested transactions whose comparisons failed.
  private func undone(_ result: TransactionResult) -> [Int] {
    result.results.indices.filter { place in
      if case .transaction(let inner) = result.results[place] { !inner.succeeded } else { true }
    }
  }

  private func compact(_ trial: inout Trial, _ model: inout NaiveKeyspace, _ random: inout RandomRequests) throws {
    let floor = max(0, model.compactedRevision)
    let revision = Int64.random(in: floor...min(model.revision + 1, floor + 30), using: &random.generator)
    let mine = try outcome {
      try trial.keyspace.compact(to: revision)
      return trial.keyspace.compactRevision
    }
    let theirs = try outcome {
      try model.compact(to: revision)
      return revision
    }
    #expect(mine == theirs)
  }

  private func compareHistory(_ trial: Trial, _ model: NaiveKeyspace, _ random: inout RandomRequests) throws {
    let range = random.range()
    let floor = max(0, model.compactedRevision)
    var revision = Int64.random(in: max(0, floor - 1)...model.revision + 1, using: &random.generator)
    let wanted = try outcome { try model.history(from: revision, in: range) }
    guard case .success(let events) = wanted else {
      let mine = try outcome { try trial.history(from: revision, in: range).events }
      #expect(mine == wanted)
      return
    }
    let limit = Int.random(in: 1...20, using: &random.generator)
    var told: [KeyspaceEvent] = []
    while revision <= trial.revision {
      let (events, next) = try trial.history(from: revision, in: range, limit: limit)
      told += events
      revision = next
    }
    #expect(told == events)
  }

  private func outcome<Value>(_ body: () throws -> Value) rethrows -> Result<Value, KeyspaceError> {
    do { return .success(try body()) } catch let error as KeyspaceError { return .failure(error) }
  }

  @Test("A tree of many keys grows, shrinks and keeps its order", .long, arguments: 1...4)
  func manyKeys(seed: UInt64) throws {
    var generator = SeededGenerator(seed: seed)
    var trial = Trial()
    var wanted: Set<Bytes> = []
    let numbers =
      switch seed {
      case 1: Array(0..<12_000)
      // Runs of rising keys, each below the run before.
      case 2: (0..<12_000).sorted { ($1 / 1_000, $0) < ($0 / 1_000, $1) }
      default: (0..<12_000).shuffled(using: &generator)
      }
    for number in numbers {
      let key = Self.key(number)
      try trial.put(key, "v")
      wanted.insert(key)
    }
    for round in 0..<3 {
      for number in numbers where Int.random(in: 0..<3, using: &generator) > 0 {
        let key = Self.key(number)
        if wanted.remove(key) != nil { trial.delete(.single(key)) }
      }
      try trial.keyspace.compact(to: trial.revision)
      while trial.keyspace.compactStep(maxKeys: 500) {}
      let sorted = wanted.sorted()
      let all = try trial.keyspace.range(RangeQuery(.from("")))
      #expect(firstDifference(all.records.map(\.key), sorted) == nil)
      for _ in 0..<50 {
        let first = Self.key(.random(in: 0..<12_000, using: &generator))
        let second = Self.key(.random(in: 0..<12_000, using: &generator))
        let range = KeyRange.halfOpen(start: min(first, second), end: max(first, second))
        let keys = try trial.keyspace.range(RangeQuery(range)).records.map(\.key)
        #expect(firstDifference(keys, sorted.filter(range.contains)) == nil)
        #expect(try (trial.get(first) != nil) == wanted.contains(first))
      }
      for number in numbers.prefix(round * 1_000) {
        try trial.put(Self.key(number), "again")
        wanted.insert(Self.key(number))
      }
    }
    #expect(try firstDifference(trial.keyspace.range(RangeQuery(.from(""))).records.map(\.key), wanted.sorted()) == nil)
    trial.delete(.from(""))
    try trial.put("last", "")
    try trial.keyspace.compact(to: trial.revision)
    while trial.keyspace.compactStep(maxKeys: 1_000) {}
    #expect(try trial.all() == ["last="])
  }

  /// Long shared prefixes, keys that are prefixes of others, zero bytes.
  private static func key(_ number: Int) -> Bytes {
    switch number % 5 {
    case 0: Bytes("/registry/leases/kube-node-lease/a-node-with-a-long-name/\(number)")
    case 1: Bytes("/registry/\(number % 7)/leases/\(number)")
    case 2: Bytes([UInt8](repeating: 0, count: number % 13)) + Bytes("\(number)")
    case 3: Bytes([UInt8(truncatingIfNeeded: number), UInt8(truncatingIfNeeded: number >> 8)])
    default: Bytes("\(number)")
    }
  }
}

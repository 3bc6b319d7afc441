import EtcdAPI
import EtcdClient
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import TestSupport
import Testing
import Wire

/// A server in this process whose answers the test chooses.
private func withServer(
  _ registry: GRPCRegistry, _ body: (EtcdClient) async throws -> Void
) async throws {
  try await withServers([registry], body)
}

/// Several such servers, all known to the client.
private func withServers(
  _ registries: [GRPCRegistry], _ body: (EtcdClient) async throws -> Void
) async throws {
  let folder = TemporaryDirectory()
  var servers: [WireServer] = []
  for (number, registry) in registries.enumerated() {
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
    try await server.listenUnix(path: folder.file("s\(number)"), services: WireServices(grpc: registry))
    servers.append(server)
  }
  var configuration = try testConfiguration(registries.indices.map { "unix:" + folder.file("s\($0)") })
  configuration.requestTimeout = .seconds(5)
  try await EtcdClient.withClient(configuration, body)
  for server in servers { await server.stop(grace: .zero) }
}

@Suite("EtcdClient: a server that misbehaves", .timeLimit(.minutes(10))) struct FakeServerTests {
  /// Answers with each status in turn, then with an empty message. Counts the requests.
  private func script(
    _ path: String, _ statuses: [GRPCStatus], _ count: NIOLockedValueBox<Int>, into registry: inout GRPCRegistry
  ) {
    registry.unary(path) { _, call in
      let number = count.withLockedValue { number in
        defer { number += 1 }
        return number
      }
      if number < statuses.count { call.finish(statuses[number]) } else { call.reply(ByteBuffer()) }
    }
  }

  @Test("A write is repeated only after a refusal which proves that it was not applied")
  func writes() async throws {
    let (puts, deletes) = (NIOLockedValueBox(0), NIOLockedValueBox(0))
    var registry = GRPCRegistry()
    let noLeader = GRPCStatus(.unavailable, "etcdserver: no leader")
    script(
      "/etcdserverpb.KV/Put", [noLeader, GRPCStatus(.resourceExhausted, "etcdserver: too many requests")], puts,
      into: &registry)
    script(
      "/etcdserverpb.KV/DeleteRange", [GRPCStatus(.unavailable, "etcdserver: leader changed")], deletes, into: &registry
    )
    try await withServer(registry) { client in
      try await client.put("a", "1")
      #expect(puts.withLockedValue { $0 } == 3)
      await #expect(throws: EtcdError.unanswered("etcdserver: leader changed")) { try await client.delete("a") }
      #expect(deletes.withLockedValue { $0 } == 1)
    }
  }

  @Test("A read is repeated until its timeout")
  func reads() async throws {
    let count = NIOLockedValueBox(0)
    var registry = GRPCRegistry()
    script(
      "/etcdserverpb.KV/Range", .init(repeating: GRPCStatus(.unavailable, "etcdserver: request timed out"), count: 4),
      count, into: &registry)
    try await withServer(registry) { client in
      let found = try await client.get("a")
      #expect(found == nil)
      #expect(count.withLockedValue { $0 } == 5)
    }
  }

  @Test("If a member does not answer, a read goes to another one, and a write is not repeated")
  func keptRequests() async throws {
    let (reads, writes) = (NIOLockedValueBox<[Int]>([]), NIOLockedValueBox(0))
    let registries = (0..<2).map { number in
      var registry = GRPCRegistry()
      registry.unary("/etcdserverpb.KV/Range") { _, call in
        let isFirst = reads.withLockedValue { reads in
          reads.append(number)
          return reads[0] == number
        }
        if !isFirst { call.reply(ByteBuffer()) }
      }
      registry.unary("/etcdserverpb.KV/Put") { _, _ in writes.withLockedValue { $0 += 1 } }
      return registry
    }
    try await withServers(registries) { client in
      let found = try await client.get("a", timeout: .seconds(300))
      #expect(found == nil)
      #expect(Set(reads.withLockedValue { $0 }) == [0, 1])
      await #expect(throws: EtcdError.unanswered("time-out; there was no answer")) { try await client.put("a", "1") }
      #expect(writes.withLockedValue { $0 } == 1)
    }
  }

  @Test("An overdue lease exists, with its keys, until the server ends it", arguments: [60, 0] as [Int64])
  func overdueLease(grantedSeconds: Int64) async throws {
    var answer = EtcdLeaseTimeToLiveResponse()
    (answer.id, answer.ttl, answer.grantedTtl) = (5, -1, grantedSeconds)
    if grantedSeconds > 0 { answer.keys = [.init([1])] }
    let message = answer.wireBuffer
    var registry = GRPCRegistry()
    registry.unary("/etcdserverpb.Lease/LeaseTimeToLive") { _, call in call.reply(message) }
    try await withServer(registry) { client in
      let time = try await client.leaseTimeToLive(5, returnsKeys: true)
      let (remaining, keys): (Duration?, [[UInt8]]?) = grantedSeconds > 0 ? (.zero, [[1]]) : (nil, nil)
      #expect(time?.remaining == remaining)
      #expect(time?.keys == keys)
    }
  }

  @Test("Damaged answers do not crash the client", arguments: 0..<4 as Range<UInt64>)
  func damaged(_ seed: UInt64) async throws {
    let random = NIOLockedValueBox(Seeded(state: seed))
    var transaction = EtcdTxnResponse()
    transaction.succeeded = true
    for _ in 0..<3 {
      var operation = EtcdResponseOp()
      operation.responseRange.kvs = [
        .with {
          $0.key = .init([1, 2]); $0.modRevision = 7
        }
      ]
      operation.responseRange.count = 1
      transaction.responses.append(operation)
      operation.responsePut.prevKv.value = .init([5])
      transaction.responses.append(operation)
    }
    let grant = EtcdLeaseGrantResponse.with {
      $0.id = 5; $0.ttl = 60
    }
    var registry = GRPCRegistry()
    for (path, answer) in [
      ("/etcdserverpb.KV/Txn", transaction.wireBuffer), ("/etcdserverpb.Lease/LeaseGrant", grant.wireBuffer),
    ] {
      registry.unary(path) { _, call in
        call.reply(random.withLockedValue { Self.mutated(answer, &$0) })
      }
    }
    try await withServer(registry) { client in
      for _ in 0..<100 {
        do throws(EtcdError) {
          try await client.transaction(.init(then: [.put([1], [2])]))
          _ = try await client.grantLease(ttl: .seconds(60))
        } catch {
          guard case .badAnswer = error else { return #expect(Bool(false), "\(error)") }
        }
      }
    }
  }

  private static func mutated(_ answer: ByteBuffer, _ random: inout Seeded) -> ByteBuffer {
    var bytes = Array(answer.readableBytesView)
    for _ in 0..<Int.random(in: 0...3, using: &random) {
      switch Int.random(in: 0..<3, using: &random) {
      case 0: bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
      case 1: bytes.removeLast(Int.random(in: 0..<bytes.count, using: &random))
      default: bytes.insert(.random(in: 0...255, using: &random), at: Int.random(in: bytes.indices, using: &random))
      }
      if bytes.isEmpty { bytes = [0] }
    }
    return ByteBuffer(bytes: bytes)
  }

  @Test("A stream that the server keeps ending is reopened, with pauses")
  func flapping() async throws {
    let opened = NIOLockedValueBox(0)
    var registry = GRPCRegistry()
    registry.register("/etcdserverpb.Watch/Watch") { call in
      opened.withLockedValue { $0 += 1 }
      return Flapper(call, isPatient: opened.withLockedValue { $0 } > 3)
    }
    try await withServer(registry) { client in
      let batches = try await collect(client.watch(.key("a"), .init(startRevision: 5)), 1)
      #expect(batches.map(\.revision) == [4, 5])
      #expect(opened.withLockedValue { $0 } == 4)
    }
  }

  @Test("A renewal refused by a former leader is repeated, and the lease is kept")
  func formerLeader() async throws {
    let opened = NIOLockedValueBox(0)
    var registry = GRPCRegistry()
    registry.register(Renewals.path) { call in
      let number = opened.withLockedValue { number in
        number += 1
        return number
      }
      // Every other stream is refused, so that both ways to renew a lease are refused once.
      return Renewals(call, number % 2 == 1 ? .refuse(GRPCStatus(.unknown, "not a primary lessor")) : .sayGone)
    }
    try await withServer(registry) { client in
      let renewed = try await client.renewLease(5)
      #expect(renewed == nil)
      let lease = EtcdClient.Lease(id: 5, ttl: .seconds(60), deadline: ContinuousClock.now + .seconds(60))
      let kept = client.keepAlive(lease, renewal: .milliseconds(10))
      let loss = try await kept.untilLost()
      #expect(loss == .gone)
      #expect(opened.withLockedValue { $0 } == 4)
    }
  }

  @Test("The client leaves a silent member before a short lease expires")
  func silentMember() async throws {
    let silent = NIOLockedValueBox<Int?>(nil)
    var registries: [GRPCRegistry] = []
    for number in 0..<2 {
      var registry = GRPCRegistry()
      registry.register(Renewals.path) { call in
        // The member that is asked first never answers.
        let isSilent = silent.withLockedValue { silent in
          if silent == nil { silent = number }
          return silent == number
        }
        return Renewals(call, isSilent ? .ignore : .sayGone)
      }
      registries.append(registry)
    }
    try await withServers(registries) { client in
      let lease = EtcdClient.Lease(id: 5, ttl: .seconds(12), deadline: ContinuousClock.now + .seconds(12))
      let kept = client.keepAlive(lease, renewal: .milliseconds(500))
      let loss = try await kept.untilLost()
      #expect(loss == .gone, "the other one was asked in time")
    }
  }
}

/// A stream of renewals. `sayGone` reports that the lease does not exist: only the server can know that, so a client
/// that reports it must have received an answer.
private final class Renewals: GRPCHandler {
  enum Manner {
    case sayGone
    case refuse(GRPCStatus)
    case ignore
  }

  static let path = "/etcdserverpb.Lease/LeaseKeepAlive"
  private let call: any GRPCCall
  private let manner: Manner

  init(_ call: any GRPCCall, _ manner: Manner) {
    self.call = call
    self.manner = manner
  }

  func receive(_ message: ByteBuffer) {
    switch manner {
    case .ignore: break
    case .refuse(let status): call.finish(status)
    case .sayGone:
      guard let request = try? EtcdLeaseKeepAliveRequest(wire: message) else { return call.finish(.ok) }
      call.send(EtcdLeaseKeepAliveResponse.with { $0.id = request.id }.wireBuffer)
    }
  }
  func halfClosed() { call.finish(.ok) }
  func cancelled() {}
}

/// Ends the watch stream at its first message, or creates the watch and sends one event.
private final class Flapper: GRPCHandler {
  private let call: any GRPCCall
  private let isPatient: Bool

  init(_ call: any GRPCCall, isPatient: Bool) {
    self.call = call
    self.isPatient = isPatient
  }

  func receive(_ message: ByteBuffer) {
    guard isPatient, let request = try? EtcdWatchRequest(wire: message),
      case .createRequest(let create) = request.requestUnion
    else { return call.finish(GRPCStatus(.unavailable, "etcdserver: server stopped")) }
    call.send(EtcdWatchResponse.with { $0.created = true }.wireBuffer)
    call.send(
      EtcdWatchResponse.with { response in
        response.events = [.with { $0.kv.modRevision = create.startRevision }]
        response.events[0].kv.key = create.key
      }.wireBuffer)
  }
  func halfClosed() { call.finish(.ok) }
  func cancelled() {}
  func writable() {}
}

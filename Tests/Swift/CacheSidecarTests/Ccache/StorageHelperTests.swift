import AdapterCore
import CacheSidecar
import Foundation
import LeaseholdAdapters
import Logging
import Primitives
import Synchronization
import TestSupport
import Testing

/// ccache's storage helper over its socket, with blobs in a folder.
@Suite struct StorageHelperTests {
  private static let key: [UInt8] = [0xab, 0xcd, 0xef]

  /// The sidecar to which a helper reports.
  private final class Sidecar: Sendable {
    let told = Mutex<[String]>([])
    let isAway = Mutex(false)

    @Sendable func answer(_ method: String, _ path: String, _ body: [UInt8]) throws -> UseReporter.Answer {
      if isAway.withLock({ $0 }) { throw TestFailure(description: "away") }
      told.withLock { $0.append("\(method) \(path) \(String(decoding: body, as: UTF8.self))") }
      return (200, "{\"hits\":1,\"registered\":0,\"unknown\":[]}", "")
    }
  }

  /// A listening helper.
  private final class Helper: Sendable {
    let directory = TemporaryDirectory()
    let sidecar = Sidecar()
    let reporter: UseReporter
    let listener: StorageListener

    var socket: String { directory.file("s") }
    var root: String { directory.file("blobs") }

    init(stallSeconds: Int = 30, limits: BlobUseQueue.Limits = BlobUseQueue.Limits()) throws {
      let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
      let reporter = UseReporter(limits: limits, logger: logger, send: sidecar.answer)
      self.reporter = reporter
      var options = StorageListener.Options()
      options.stallSeconds = stallSeconds
      let helper = StorageHelper(
        store: try FolderStore(root: directory.file("blobs")), reporter: reporter, identity: "test 1", logger: logger)
      listener = try StorageListener(directory.file("s"), helper, options: options) {}
      Task { await reporter.run() }
    }

    func client() throws -> StorageClient { try StorageClient(socket) }

    /// What the sidecar has been told. A use is noted after its answer, so ask for something else first.
    func allTold() async -> [String] {
      await reporter.finish(withinMilliseconds: patience.components.seconds * 1_000)
      return sidecar.told.withLock { $0 }
    }
  }

  @Test("Blobs come back as they were stored, and each use is reported")
  func roundTrip() async throws {
    let helper = try Helper()
    let client = try helper.client()
    #expect(client.get(Self.key) == nil)
    for size in [1, 10_000, 131_063, 131_072, 1_000_000] {
      let value = (0..<size).map { UInt8(truncatingIfNeeded: $0 &* 31) }
      #expect(client.put(Self.key, value) == 0)
      #expect(client.get(Self.key) == value)
      #expect(try TemporaryDirectory.read("\(helper.root)/ab/cdef") == value)
    }
    #expect(client.get([0xff, 0xff]) == nil)
    let told = await helper.allTold()
    #expect(told.contains { $0.hasPrefix("POST /entries {\"key\":\"ab/cdef\",\"size\":") }, "\(told)")
    let uses = told.filter { $0.hasPrefix("POST /hits") }.reduce(0) { $0 + $1.split(separator: "\n").count }
    #expect(uses == 5, "\(told)")
    #expect(client.put(Self.key, [1], overwrites: false) == 1, "it is there")
    client.send(StorageClient.key(5, Self.key))
    #expect(client.receive(2) == [0, 1])
    client.send(StorageClient.key(2, Self.key))
    #expect(client.receive(1) == [0])
    client.send(StorageClient.key(2, Self.key) + StorageClient.key(5, Self.key))
    #expect(client.receive(3) == [1, 0, 0])
    #expect(await helper.allTold().last == "DELETE /entries/ab/cdef ")
  }

  @Test("Requests in any pieces, several at once, are answered in order")
  func pieces() throws {
    let helper = try Helper()
    let client = try helper.client()
    let requests = (0..<40).flatMap { (number: UInt8) in
      StorageClient.put([number, number], Array(repeating: number, count: 700))
        + StorageClient.key(0, [number, number])
    }
    var random = SeededGenerator(seed: 1)
    var rest = requests[...]
    while !rest.isEmpty {
      let count = Int.random(in: 1...3_000, using: &random)
      client.send(Array(rest.prefix(count)))
      rest = rest.dropFirst(count)
    }
    for number in UInt8(0)..<40 {
      #expect(client.receive(10) == [0, 0] + withUnsafeBytes(of: UInt64(700)) { Array($0) })
      #expect(client.receive(700) == Array(repeating: number, count: 700))
    }
  }

  @Test("A client that breaks the protocol or stalls is closed, and no other")
  func badClients() throws {
    let helper = try Helper(stallSeconds: 1)
    // The good client sends and takes only messages that fit into the socket: it may stand still itself.
    let good = try helper.client()
    #expect(good.put([2, 2], [7, 7, 7]) == 0)
    try FileManager.default.createDirectory(atPath: "\(helper.root)/ab", withIntermediateDirectories: false)
    try TemporaryDirectory.write(Array(repeating: 7, count: 1_000_000), to: "\(helper.root)/ab/cdef")
    let bad = try (0..<5).map { _ in try helper.client() }
    bad[0].send([6, 1, 2])
    bad[1].send(StorageClient.key(1, Self.key) + [1] + [UInt8](repeating: 0xff, count: 8))
    bad[2].send([0, 20, 1])
    bad[3].send(StorageClient.put([1, 1], Array(repeating: 1, count: 100)).dropLast(50))
    for client in bad.prefix(4) { #expect(client.isClosed) }
    // It asks for more than the socket holds, and reads nothing until the helper has given up.
    for _ in 0..<8 { bad[4].send(StorageClient.key(0, Self.key)) }
    let deadline = ContinuousClock.now + patience
    var ended = pollfd(fd: bad[4].descriptor, events: 0, revents: 0)
    while poll(&ended, 1, 1_000) == 0, ContinuousClock.now < deadline {}
    #expect(bad[4].receive(9_000_000).count < 8_000_000)
    #expect(good.get([1, 1]) == nil, "half a value is not stored")
    #expect(try FileManager.default.contentsOfDirectory(atPath: "\(helper.root)/tmp") == [])
    #expect(good.get([2, 2]) == [7, 7, 7])
  }

  @Test("A store that fails answers with the reason, and the connection goes on")
  func failures() throws {
    let helper = try Helper()
    let client = try helper.client()
    try TemporaryDirectory.write([1], to: "\(helper.root)/ab")
    client.send(StorageClient.put(Self.key, Array(repeating: 1, count: 300_000)))
    #expect(client.failure()?.hasPrefix("\(helper.root)/ab/cdef cannot be written: ") == true)
    client.send(StorageClient.put([1], [1, 2, 3]))
    #expect(client.failure() == "a key of 1 bytes: the limits are 2 and 128")
    #expect(client.put([1, 2], [1]) == 0)
    client.send([4])
    let identity = client.receive(7)
    #expect(identity == [6] + "test 1".utf8)
    client.send([3])
    _ = client.receive(1_000)
    #expect(client.isClosed)
  }

  @Test("While the sidecar is away, ccache goes on, and reports wait")
  func awaySidecar() async throws {
    var limits = BlobUseQueue.Limits()
    limits.waitingUses = 2
    let helper = try Helper(limits: limits)
    helper.sidecar.isAway.withLock { $0 = true }
    let client = try helper.client()
    #expect(client.put([1, 1], [1]) == 0)
    #expect(client.get([1, 1]) == [1])
    // The read and one of the three registrations find no room.
    for number in UInt8(2)...3 { #expect(client.put([number, number], [number]) == 0) }
    try await eventually("a report has failed") {
      helper.reporter.diagnostics.contains("reports are not delivered: away")
    }
    #expect(client.get([0xff, 0xff]) == nil, "all are noted")
    helper.sidecar.isAway.withLock { $0 = false }
    let told = await helper.allTold()
    let registered = told.filter { $0.hasPrefix("POST /entries") }.joined().split(separator: "\n").count
    #expect(registered == 2, "\(told)")
    #expect(helper.reporter.diagnostics == ["reports about blobs: 2 delivered, 0 waiting, 2 lost"])
  }

  @Test("A helper replaces the socket of one that was killed, and not that of one that works")
  func sockets() throws {
    let helper = try Helper()
    let store = UnusableStore("no place")
    let other = StorageHelper(
      store: store, reporter: nil, identity: "", logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    #expect(throws: (any Error).self) { try StorageListener(helper.socket, other) {} }
    #expect(TemporaryDirectory.mode(of: helper.socket) == 0o600)
    // The file of a socket on which nobody listens.
    let stale = helper.directory.file("stale")
    let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: stale.utf8) }
    let isBound = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0
      }
    }
    close(descriptor)
    #expect(isBound)
    let listener = try StorageListener(stale, other) {}
    let client = try StorageClient(stale)
    client.send(StorageClient.key(0, Self.key))
    #expect(client.failure() == "no place")
    listener.removeFile()
    #expect(TemporaryDirectory.mode(of: stale) == 0)
  }

  @Test("A helper ends when it has been idle, and not while a compilation is connected")
  func idle() async throws {
    let helper = try Helper()
    var client: StorageClient? = try helper.client()
    let ended = Mutex(false)
    let waiting = Task {
      try await helper.listener.untilIdle(for: .milliseconds(300))
      ended.withLock { $0 = true }
      try await helper.listener.retire()
    }
    try await Task.sleep(for: .milliseconds(700))
    #expect(!ended.withLock { $0 })
    #expect(client?.get(Self.key) == nil)
    client = nil
    try await waiting.value
    #expect(TemporaryDirectory.mode(of: helper.socket) == 0)
  }
}

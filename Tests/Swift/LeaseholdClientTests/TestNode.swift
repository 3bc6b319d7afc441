import Foundation
import LeaseholdClient
import Logging
import NIOCore
import Synchronization
import TestSupport
import Testing
import TextFormats
import Wire

/// A real node with the cache `blobs`, in a process of its own.
final class TestNode: Sendable {
  private static let program =
    ProcessInfo.processInfo.environment["LEASEHOLD"]
    ?? URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent().appending(path: "leasehold").path
  private static let maxAnswerBytes = 8 << 20
  private static let lastHost = Atomic(1)

  let folder = TemporaryDirectory()
  /// An address of the loopback network that no other test has, so that its ports are free.
  let host = "127.\(getpid() / 256 % 250 + 1).\(getpid() % 256).\(lastHost.add(1, ordering: .relaxed).newValue)"
  private let process = Mutex<Process?>(nil)

  deinit { kill() }

  var address: SidecarAddress { .socket(folder.file("api.sock")) }

  func launch(_ arguments: [String]) throws -> Process {
    let process = Process()
    process.executableURL = URL(filePath: Self.program)
    process.currentDirectoryURL = URL(filePath: folder.path)
    process.arguments = arguments
    process.standardOutput = FileHandle.nullDevice
    process.standardError = FileHandle.nullDevice
    try whileNoChildStarts(process.run)
    return process
  }

  @discardableResult
  func start(policy: String = "ttl=1h,window=100ms,jitter=0", alsoAt tcp: String? = nil, flags: [String] = [])
    async throws -> TestNode
  {
    let api = (tcp.map { "\($0)," } ?? "") + "unix:\(folder.file("api.sock"))"
    let started = try launch(
      [
        "node", "--data-dir", "data", "--listen-client-urls", "http://\(host):12379", "--advertise-client-urls",
        "http://\(host):12379", "--listen-peer-urls", "http://\(host):12380", "--sidecar-events", "events.sock",
        "--sidecar-api", api, "--cache",
        "blobs:\(policy)",
      ] + flags)
    process.withLock { $0 = started }
    try await until { await (try? self.call("GET", "/health").status) == 200 || !started.isRunning }
    try #require(started.isRunning)
    return self
  }

  func kill() {
    guard let running = process.withLock({ $0.take() }), running.isRunning else { return }
    Foundation.kill(running.processIdentifier, SIGKILL)
    running.waitUntilExit()
  }

  @discardableResult
  func call(_ method: String, _ path: String, _ body: String = "") async throws -> WebAnswer {
    try await WebClient(.unix(path: folder.file("api.sock"))).send(method, path, body: ByteBuffer(string: body))
  }

  func list(_ path: String, _ name: String) async throws -> [JSONValue] {
    let answer = try JSONValue(parsing: await call("GET", path).body.readableBytesView, maxBytes: Self.maxAnswerBytes)
    return if case .array(let elements)? = answer[name] { elements } else { [] }
  }

  /// `KEY SIZE` for each entry, in the order of the keys.
  func entries(_ query: String = "") async throws -> [String] {
    try await list("/v1/caches/blobs/entries?\(query)", "entries").compactMap { entry in
      if case .text(let key)? = entry["key"], case .integer(let size)? = entry["size"] { "\(key) \(size)" } else { nil }
    }
  }
}

func until(at place: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool) async throws {
  let holds = try await holdsInTime(condition)
  try #require(holds, sourceLocation: place)
}

/// Collects the lines of a logger.
final class TestLog: Sendable {
  private struct Handler: LogHandler {
    let log: TestLog
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.debug

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { log.all.withLock { $0[event.level, default: []].append("\(event.message)") } }
  }

  private let all = Mutex<[Logger.Level: [String]]>([:])

  var logger: Logger { Logger(label: "test") { _ in Handler(log: self) } }

  func lines(_ level: Logger.Level) -> [String] { all.withLock { $0[level] ?? [] } }

  /// The only error, after its cause has come back several times.
  func onlyError() async throws -> String {
    try await until { lines(.debug).count >= 3 }
    #expect(lines(.error).count == 1)
    return try #require(lines(.error).first)
  }
}

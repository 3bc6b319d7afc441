import EtcdClient
import Foundation
import Synchronization
import TestSupport
import Testing

/// The server under test.
enum Program: String, CaseIterable, CustomTestStringConvertible {
  case etcd
  case leasehold

  /// Without etcd where that is missing. The tests with `needsEtcd` report it.
  static let installed = allCases.filter { $0 == .leasehold || FileManager.default.fileExists(atPath: $0.path) }

  var testDescription: String { rawValue }

  fileprivate var path: String {
    switch self {
    case .etcd: FileManager.default.fileExists(atPath: Self.unpackedEtcd) ? Self.unpackedEtcd : "/usr/bin/etcd"
    case .leasehold: ProcessInfo.processInfo.environment["LEASEHOLD"] ?? Self.builtWithTests
    }
  }

  /// `Config/install-packages main-tests` puts it there.
  private static let unpackedEtcd = root + "/.build-servers/usr/bin/etcd"
  private static let builtWithTests = URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent()
    .appending(path: "leasehold").path

  private static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent().path
}

extension Trait where Self == ConditionTrait {
  static var needsEtcd: Self {
    .enabled(
      if: Program.installed.contains(.etcd),
      "etcd is missing: Config/install-packages unpacks it if this system can verify Debian 12's package")
  }
}

/// A member in its own process, with a folder that is deleted with this object.
final class Server {
  let program: Program
  let name: String
  let port: Int
  private let directory: TemporaryDirectory
  private let arguments: [String]
  private var process: Process?

  /// - Parameters:
  ///   - cluster: names and ports of all members, including this one.
  ///   - tls: etcd's arguments for TLS on the client port; nil for cleartext.
  init(_ program: Program, _ place: Place, cluster: [Place], tls: [String]? = nil, extra: [String] = []) {
    self.program = program
    name = place.name
    port = place.clientPort
    directory = TemporaryDirectory()
    let clients = "\(tls == nil ? "http" : "https")://127.0.0.1:\(place.clientPort)"
    let peers = "http://127.0.0.1:\(place.peerPort)"
    // A member that is delayed for a second by a busy machine must not cause an election.
    let electionTimeout = cluster.count > 1 ? "2000" : "500"
    arguments =
      (program == .leasehold ? ["node"] : []) + [
        "--name", place.name, "--data-dir", directory.file("data"), "--listen-client-urls", clients,
        "--advertise-client-urls", clients, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
        "--initial-cluster", cluster.map { "\($0.name)=http://127.0.0.1:\($0.peerPort)" }.joined(separator: ","),
        "--heartbeat-interval", "50", "--election-timeout", electionTimeout,
      ] + (tls ?? []) + extra
  }

  deinit { kill() }

  var endpoint: String { "http://127.0.0.1:\(port)" }
  var isRunning: Bool { process?.isRunning == true }

  func start() throws {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: program.path)
    process.arguments = arguments
    process.standardInput = FileHandle.nullDevice
    process.standardOutput = FileHandle.nullDevice
    let log = directory.file("log")
    if !FileManager.default.fileExists(atPath: log) { _ = FileManager.default.createFile(atPath: log, contents: nil) }
    let errors = FileHandle(forWritingAtPath: log)!
    _ = try errors.seekToEnd()
    process.standardError = errors
    try whileNoChildStarts(process.run)
    self.process = process
  }

  /// Kills the process with SIGKILL and waits for its end.
  func kill() {
    guard let process, process.isRunning else { return }
    Foundation.kill(process.processIdentifier, SIGKILL)
    process.waitUntilExit()
  }

  /// Stops the process and returns once all its threads stand still.
  func pause() async throws {
    let id = process!.processIdentifier
    Foundation.kill(id, SIGSTOP)
    while try !String(contentsOfFile: "/proc/\(id)/status", encoding: .utf8).contains("State:\tT") {
      try await Task.sleep(for: .milliseconds(2))
    }
  }
  func resume() { Foundation.kill(process!.processIdentifier, SIGCONT) }
}

/// The name and the ports of a member.
struct Place: Sendable {
  var name: String
  var clientPort: Int
  var peerPort: Int

  static func free(_ count: Int) -> [Place] {
    let ports = freePorts(2 * count)
    return (0..<count).map { Place(name: "m\($0)", clientPort: ports[2 * $0], peerPort: ports[2 * $0 + 1]) }
  }
}

/// The next port to try. Each port is used only once, and none is from the kernel's range of automatic ports, so that
/// no other process can answer at the address of a killed member. The test targets that share this file run in one
/// process, so each has its own range.
private let ports = #fileID.hasPrefix("EtcdClient") ? 20_000..<26_000 : 26_000..<32_000
private let nextPort = Mutex(ports.lowerBound + Int(getpid()) % 500 * 10)

/// Finds unused ports on the loopback interface.
private func freePorts(_ count: Int) -> [Int] {
  nextPort.withLock { next in
    var found: [Int] = []
    while found.count < count {
      if isFree(next) { found.append(next) }
      next = ports.contains(next + 1) ? next + 1 : ports.lowerBound
    }
    return found
  }
}

private func isFree(_ port: Int) -> Bool {
  let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
  defer { close(descriptor) }
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_port = UInt16(port).bigEndian
  address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
  return withUnsafeMutablePointer(to: &address) {
    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
      bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
    }
  }
}

/// Starts a single member, waits until it serves, and returns a configuration for it.
func soleServer(
  _ program: Program, extra: [String] = []
) async throws -> (server: Server, configuration: EtcdClientConfiguration) {
  let place = Place.free(1)
  let server = Server(program, place[0], cluster: place, extra: extra)
  try server.start()
  let configuration = try testConfiguration([server.endpoint])
  try await EtcdClient.withClient(configuration) { _ = try await $0.get("x", timeout: .seconds(300)) }
  return (server, configuration)
}

/// Uses shorter timeouts than the default, because tests wait for failures.
func testConfiguration(_ endpoints: [String]) throws -> EtcdClientConfiguration {
  var configuration = try EtcdClientConfiguration(endpoints: endpoints)
  configuration.dialTimeout = .seconds(1)
  configuration.retry.maxPause = .milliseconds(200)
  configuration.retry.maxAttempts = 10_000  // Only the timeout limits the attempts.
  return configuration
}

/// Waits until the cluster has a leader, and returns it.
func leader(of servers: [Server], _ client: EtcdClient) async throws -> Server {
  var leader: Server?
  try await waitUntil("the cluster has a leader") {
    let id = try await client.status().leaderID
    let name = try await client.members().first { $0.id == id }?.name
    leader = servers.first { $0.name == name }
    return leader != nil
  }
  return leader!
}

/// Polls until `condition` holds; records an issue if it does not hold in time.
func waitUntil(
  _ what: Comment, within time: Duration = patience, sourceLocation: SourceLocation = #_sourceLocation,
  _ condition: () async throws -> Bool
) async throws {
  let end = ContinuousClock.now + time
  while try await !condition() {
    guard ContinuousClock.now < end else {
      Issue.record(what, sourceLocation: sourceLocation)
      throw CancellationError()
    }
    try await Task.sleep(for: .milliseconds(5))
  }
}

/// Reads a watch until it has delivered `count` events.
func collect(_ watch: EtcdClient.Watch, _ count: Int) async throws -> [EtcdClient.WatchBatch] {
  var batches: [EtcdClient.WatchBatch] = []
  var seen = 0
  for try await batch in watch {
    batches.append(batch)
    seen += batch.events.count
    if seen >= count { break }
  }
  return batches
}

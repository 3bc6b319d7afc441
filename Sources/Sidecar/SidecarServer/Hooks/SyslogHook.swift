import CacheSidecar
import Glibc
import InsightCore
import Logging
import NIOPosix
import Primitives
import SidecarCore
import Synchronization
import Wire

/// Takes access-log lines as syslog datagrams on a Unix socket. For nginx:
///
///     log_format leasehold '$request_method $status $content_length $uri';
///     access_log syslog:server=unix:/run/leasehold/hits.sock,nohostname,tag=ccache leasehold;
///
/// The tag names the cache, with `_` in place of `-` and `.`. Without a tag, the prefix of the path determines the
/// cache. If the tag does not name a cache, only a prefix that was set explicitly does. Lines may have any format that
/// a log may have.
///
/// Lines can get lost, because a sender does not wait for a full socket. Lines that are read and then dropped are
/// counted (`leasehold_hook_lost_total`). Only the sender knows of lines that the kernel refused: nginx reports them in
/// its error log. A thread of its own empties the socket, because Linux lets few datagrams wait in it
/// (net.unix.max_dgram_qlen).
package final class SyslogHook: Sendable {
  package struct Failure: Error, CustomStringConvertible {
    package var description: String
  }

  private let path: String
  private let mode: mode_t
  private let descriptor: Int32
  private let file: Mutex<KeptSocket?> = Mutex(nil)
  private let routes: Mutex<(router: HookRouter, mappings: [HookMapping])>
  private let sidecar: any HookTarget
  private let feeder: HookFeeder
  private let logger: Logger
  private let threads = NIOThreadPool(numberOfThreads: 1)
  private let isStopped = Atomic(false)

  private static let maxDatagramsPerRound = 512
  private static let wakeIntervalMicroseconds = 250_000

  /// Binds the socket. A socket file without a listener is replaced. `mode` determines who may report hits and
  /// deletions.
  package init(
    path: String, mappings: [HookMapping], sidecar: any HookTarget, mode: mode_t = 0o660, logger: Logger
  ) throws(Failure) {
    try Self.check(mappings, path, sidecar)
    self.path = path
    self.mode = mode
    self.sidecar = sidecar
    self.logger = logger
    routes = Mutex((router: HookRouter(mappings), mappings: mappings))
    feeder = HookFeeder(sidecar: sidecar, hook: .syslog, source: path)
    descriptor = try Self.bound(to: path, mode: mode)
    for mapping in mappings { listen(mapping) }
  }

  private static func check(_ mappings: [HookMapping], _ path: String, _ sidecar: any HookTarget) throws(Failure) {
    for mapping in mappings where sidecar.caches[mapping.cache] == nil {
      throw Failure(description: "syslog socket \(path): no cache is called \"\(mapping.cache)\"")
    }
  }

  private func listen(_ mapping: HookMapping) {
    sidecar.ears.listen(mapping.cache, source: path, prefix: mapping.prefixText, kind: .socket)
  }

  /// Replaces the mappings while the hook reads. `changed` are those that are new or different.
  package func use(_ mappings: [HookMapping], changed: [HookMapping]) throws(Failure) {
    try Self.check(mappings, path, sidecar)
    for mapping in changed { listen(mapping) }
    let former: [HookMapping] = routes.withLock { exchange(&$0, with: (HookRouter(mappings), mappings)).mappings }
    let gone: Set<String> = Set(former.map(\.cache)).subtracting(mappings.map(\.cache))
    for cache in gone { sidecar.ears.unlisten(cache, source: path) }
  }

  deinit { close(descriptor) }

  /// Starts reading. From now on, a socket that is removed appears again.
  package func start() {
    let kept: KeptSocket = KeptSocket(path, logger: logger) { [self] in try bindAgain() }
    file.withLock { $0 = kept }
    threads.start()
    threads.submit { [self] state in
      guard case .active = state else { return }
      readUntilStopped()
    }
  }

  /// Stops reading and removes the socket file. Lines that have been read are still processed.
  package func stop() async throws {
    isStopped.store(true, ordering: .releasing)
    let kept: KeptSocket? = file.withLock { $0.take() }
    await kept?.remove()
    try await threads.shutdownGracefully()
  }

  // MARK: Reading

  private func readUntilStopped() {
    var buffer = [UInt8](repeating: 0, count: Limits.maxLogLineBytes)
    var reminders = Reminders()
    while !isStopped.load(ordering: .acquiring) {
      var harvest = SyslogHarvest()
      var misses: [String: Lookups] = [:]
      var flags: Int32 = 0
      for _ in 0..<Self.maxDatagramsPerRound {
        // The first call waits, up to the socket's time-out. The others take what has already arrived.
        let count = recv(descriptor, &buffer, buffer.count, flags | Int32(MSG_TRUNC))
        if count < 0 {
          report(errno)
          break
        }
        flags = Int32(MSG_DONTWAIT)
        if count > buffer.count {
          harvest.countTooLong()
        } else {
          routes.withLock { routes in
            harvest.take(buffer[..<count], routes.router)
            Lookups.countMisses(in: buffer[..<count], routes.router, routes.mappings, into: &misses)
          }
        }
      }
      for (cache, counts) in misses { sidecar.note(counts, of: cache) }
      for (cache, tally) in harvest.tallies {
        sidecar.metrics.countLines(tally, cache: cache, hook: .syslog)
        sidecar.ears.note(tally, cache, source: path)
      }
      for (tag, line) in harvest.unclaimed where reminders.isDue(tag, at: sidecar.ears.clock.monotonicMilliseconds()) {
        warn(of: tag, line)
      }
      if !harvest.reports.isEmpty { feeder.offer(harvest.reports) }
    }
  }

  private func warn(of tag: String, _ line: String) {
    logger.warning(
      """
      syslog: hits are lost, because no cache has this tag and no URL prefix identifies their cache: let \
      tag= name a cache (with _ for - and .), or give --sidecar-strip CACHE=/PREFIX/
      """, metadata: ["path": "\(path)", "tag": "\(tag)", "line": "\(line)"])
  }

  private func report(_ code: Int32) {
    guard code != EAGAIN, code != EWOULDBLOCK, code != EINTR else { return }
    logger.error(
      "syslog: cannot read", metadata: ["path": "\(path)", "error": "\(String(cString: strerror(code)))"])
    usleep(useconds_t(Self.wakeIntervalMicroseconds))
  }

  // MARK: The socket

  /// The new socket gets the former one's descriptor, so the reader goes on with it after its present wait.
  private func bindAgain() throws(Failure) {
    let new: Int32 = try Self.bound(to: path, mode: mode)
    defer { close(new) }
    guard dup2(new, descriptor) >= 0, fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 else {
      throw Self.failure("use", path)
    }
  }

  private static func bound(to path: String, mode: mode_t) throws(Failure) -> Int32 {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    let bytes = Array(path.utf8)
    let capacity = MemoryLayout.size(ofValue: address.sun_path)
    guard !bytes.isEmpty, bytes.count < capacity else {
      throw Failure(description: "syslog socket \(path): the path must have 1 to \(capacity - 1) bytes")
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { throw failure("open", path) }
    do throws(Failure) {
      try replaceStale(path, address)
      guard call({ bind($0, $1, $2) }, descriptor, address) == 0 else { throw failure("bind", path) }
      guard chmod(path, mode) == 0 else { throw failure("set the mode of", path) }
      try setOptions(descriptor, path)
      return descriptor
    } catch {
      close(descriptor)
      throw error
    }
  }

  /// Removes a socket file without a listener, and leaves everything else alone.
  private static func replaceStale(_ path: String, _ address: sockaddr_un) throws(Failure) {
    var status = stat()
    guard lstat(path, &status) == 0 else { return }
    guard status.st_mode & S_IFMT == S_IFSOCK else {
      throw Failure(description: "syslog socket \(path): a file is in its place; remove it")
    }
    let probe = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard probe >= 0 else { throw failure("open", path) }
    defer { close(probe) }
    guard call({ connect($0, $1, $2) }, probe, address) != 0 else {
      throw Failure(description: "syslog socket \(path): another process is listening on it")
    }
    guard errno == ECONNREFUSED else { throw failure("look at", path) }
    guard unlink(path) == 0 else { throw failure("replace", path) }
  }

  /// How many datagrams may wait in a socket, up to `most`; nil if that cannot be found out. It fills a socket of its own,
  /// because a sandbox may hide net.unix.max_dgram_qlen.
  package static func queueLength(upTo most: Int) -> Int? {
    let kind = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
    let (receiver, sender) = (socket(AF_UNIX, kind, 0), socket(AF_UNIX, kind, 0))
    defer { for descriptor in [receiver, sender] where descriptor >= 0 { close(descriptor) } }
    // A name that begins with a zero byte has no file.
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) {
      $0.copyBytes(from: "\0leasehold-\(UInt64.random(in: 0...(.max)))".utf8)
    }
    guard call({ bind($0, $1, $2) }, receiver, address) == 0, call({ connect($0, $1, $2) }, sender, address) == 0 else {
      return nil
    }
    let sent = (0..<most).first { _ in send(sender, "x", 1, Int32(MSG_DONTWAIT)) != 1 }
    return sent == nil || errno == EAGAIN ? sent ?? most : nil
  }

  private static func setOptions(_ descriptor: Int32, _ path: String) throws(Failure) {
    var timeout = timeval(tv_sec: 0, tv_usec: suseconds_t(wakeIntervalMicroseconds))
    guard
      setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size)) == 0
    else { throw failure("configure", path) }
  }

  private static func call(
    _ body: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Int32, _ descriptor: Int32, _ address: sockaddr_un
  ) -> Int32 {
    withUnsafePointer(to: address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        body(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
  }

  private static func failure(_ what: String, _ path: String) -> Failure {
    Failure(description: "syslog socket \(path): cannot \(what) it: \(String(cString: strerror(errno)))")
  }
}

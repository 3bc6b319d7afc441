import CacheSidecar
import Glibc
import Primitives
import SidecarCore
import SidecarServer
import TestSupport
import Testing

extension TemporaryDirectory {
  fileprivate func write(_ text: String, to name: String, flags: Int32 = O_WRONLY | O_CREAT | O_APPEND) {
    let descriptor = open("\(path)/\(name)", flags, 0o644)
    precondition(descriptor >= 0)
    let bytes = Array(text.utf8)
    precondition(Glibc.write(descriptor, bytes, bytes.count) == bytes.count)
    close(descriptor)
  }

  fileprivate func rename(_ from: String, _ to: String) {
    precondition(Glibc.rename("\(path)/\(from)", "\(path)/\(to)") == 0)
  }
}

private func waitUntil(_ condition: () async throws -> Bool) async throws {
  let hasCome = try await holdsInTime(condition)
  try #require(hasCome)
}

@Suite(.timeLimit(.minutes(10))) struct HookTests {
  private func isLive(_ fixture: EntryFixture, _ keys: Bytes...) async throws -> Bool {
    for key in keys {
      guard try await fixture.record(key)?.state == .live else { return false }
    }
    return true
  }

  // MARK: Log tail

  /// Runs a tail of `folder/log` while `body` does its work.
  private func following(_ folder: TemporaryDirectory, _ fixture: EntryFixture, _ body: () async throws -> Void)
    async throws
  {
    let hook = LogTailHook(
      path: folder.path + "/log", statePath: folder.path + "/state", mapping: HookMapping(cache: "c"),
      startsAtBeginning: true, sidecar: fixture.sidecar, logger: quietLogger)
    let running = Task { await hook.run() }
    try await body()
    running.cancel()
    await running.value
  }

  @Test("A tail follows the log through rename and truncation")
  func rotation() async throws {
    let folder = TemporaryDirectory()
    let fixture = try await EntryFixture()
    folder.write("PUT 201 5 /a\nnonsense\nGET 404 - /b\nGET 200 - /half", to: "log")
    try await following(folder, fixture) {
      try await waitUntil { try await isLive(fixture, "a") }
      #expect(try await fixture.record("a")?.sizeBytes == 5)
      #expect(try await fixture.record("b") == nil)
      folder.write("way\n", to: "log")
      try await waitUntil { try await isLive(fixture, "halfway") }
      folder.rename("log", "log.1")
      folder.write("GET 200 - /new\n", to: "log")
      folder.write("GET 200 - /late\n", to: "log.1")
      try await waitUntil { try await isLive(fixture, "new", "late") }
      folder.write("GET 200 - /t\n", to: "log", flags: O_WRONLY | O_TRUNC)
      try await waitUntil { try await isLive(fixture, "t") }
      folder.write("DELETE 204 - /t\n", to: "log")
      try await waitUntil { try await !isLive(fixture, "t") }
    }
    #expect(fixture.sidecar.metrics.snapshot.unparsableByHook[.tail] == 1)
  }

  @Test("A tail continues at its position after two rotations")
  func twoRotations() async throws {
    let folder = TemporaryDirectory()
    let first = try await EntryFixture()
    folder.write("GET 200 - /a\n", to: "log")
    try await following(folder, first) { try await waitUntil { try await isLive(first, "a") } }
    // The log is written and rotated twice while no hook follows it.
    folder.write("GET 200 - /b\n", to: "log")
    folder.rename("log", "log.1")
    folder.write("GET 200 - /c\n", to: "log")
    folder.rename("log.1", "log.2")
    folder.rename("log", "log.1")
    folder.write("GET 200 - /d\n", to: "log")
    let second = try await EntryFixture()
    try await following(folder, second) {
      try await waitUntil {
        try await isLive(second, "b", "c", "d")
      }
    }
  }

  /// Reads all available lines, and saves the position.
  private func read(_ tail: LogTail) throws -> (lines: [String], lostFiles: Int) {
    var lines: [String] = []
    var lostFiles = 0
    while let chunk = try tail.next() {
      lines += chunk.lines.map { String(decoding: $0.dropFirst("GET 200 - /".count), as: UTF8.self) }
      lostFiles += chunk.lostFiles
      try tail.save(chunk)
    }
    return (lines, lostFiles)
  }

  @Test("Lines that were copied and truncated meanwhile are read from the copy")
  func copiedLog() throws {
    let folder = TemporaryDirectory()
    func follow() throws -> (lines: [String], lostFiles: Int) {
      try read(LogTail(path: folder.path + "/log", statePath: folder.path + "/state", startsAtBeginning: true))
    }
    folder.write("GET 200 - /a\nGET 200 - /b\n", to: "log")
    #expect(try follow().lines == ["a", "b"])
    // logrotate's copytruncate, twice.
    folder.write("GET 200 - /a\nGET 200 - /b\nGET 200 - /c\n", to: "log.2")
    folder.write("GET 200 - /d\n", to: "log.1")
    folder.write("GET 200 - /e\n", to: "log", flags: O_WRONLY | O_TRUNC)
    let found = try follow()
    #expect(found.lines == ["c", "d", "e"])
    #expect(found.lostFiles == 0)
    #expect(try follow().lines == [])
    // Then without a copy.
    folder.write("", to: "log", flags: O_WRONLY | O_TRUNC)
    #expect(try follow().lostFiles == 1)
  }

  @Test("Two rotations between two reads lose nothing")
  func quickRotations() throws {
    let folder = TemporaryDirectory()
    folder.write("GET 200 - /before\n", to: "log.1")
    folder.write("GET 200 - /a\n", to: "log")
    let tail = LogTail(path: folder.path + "/log", statePath: folder.path + "/state", startsAtBeginning: true)
    #expect(try read(tail).lines == ["a"], "what was rotated before is none of ours")
    folder.write("GET 200 - /b\n", to: "log")
    folder.rename("log.1", "log.3")
    folder.rename("log", "log.2")
    folder.write("GET 200 - /c\n", to: "log.1")
    folder.write("GET 200 - /d\n", to: "log")
    #expect(try read(tail).lines == ["b", "c", "d"])
    // Now by copytruncate, with a line that has not been read yet.
    folder.write("GET 200 - /d\nGET 200 - /e\n", to: "log.0")
    folder.write("GET 200 - /longer\n", to: "log", flags: O_WRONLY | O_TRUNC)
    #expect(try read(tail).lines == ["e", "longer"])
  }

  /// A file system can give the inode number of a removed file to a new one. Here, the removed file itself takes the
  /// place of the new one.
  @Test("A new log that reuses the inode of a finished one is read")
  func reusedInode() throws {
    /// Returns the lines that are read after a rotation, if a finished log has this text.
    func lines(after finished: String, _ rotate: (TemporaryDirectory) -> Void) throws -> [String] {
      let folder = TemporaryDirectory()
      folder.write(finished, to: "log.1")
      folder.write("GET 200 - /a\n", to: "log")
      let tail = LogTail(path: folder.path + "/log", statePath: folder.path + "/state", startsAtBeginning: true)
      #expect(try read(tail).lines == ["a"])
      folder.rename("log", "log.2")
      rotate(folder)
      return try read(tail).lines
    }
    let afterEmpty = try lines(after: "") { folder in
      folder.rename("log.1", "log")
      folder.write("GET 200 - /b\n", to: "log")
    }
    #expect(afterEmpty == ["b"])
    let withTheSameBeginning = try lines(after: "GET 200 - /b\n") { folder in
      folder.rename("log.1", "log")
      folder.write("GET 200 - /c\n", to: "log")
    }
    #expect(withTheSameBeginning == ["b", "c"])
    let rotatedOnceMore = try lines(after: "") { folder in
      folder.write("GET 200 - /b\n", to: "log.1")
      folder.write("GET 200 - /c\n", to: "log")
    }
    #expect(rotatedOnceMore == ["b", "c"])
  }

  @Test("A truncated log is read from its beginning, even when it has outgrown the old position")
  func grownLog() async throws {
    let folder = TemporaryDirectory()
    folder.write("GET 200 - /a\n", to: "log")
    let tail = LogTail(path: folder.path + "/log", statePath: folder.path + "/state", startsAtBeginning: true)
    #expect(try tail.next()?.lines.count == 1)
    // Between two reads, the log is truncated and becomes longer than before.
    folder.write("GET 200 - /b\nGET 200 - /c\nGET 200 - /d\n", to: "log", flags: O_WRONLY | O_TRUNC)
    #expect(try tail.next()?.lines.count == 3)
    #expect(try tail.next() == nil)
  }

  @Test("A log that was compressed before it was read is counted as lost")
  func compressedLog() async throws {
    let folder = TemporaryDirectory()
    let first = try await EntryFixture()
    folder.write("GET 200 - /a\n", to: "log")
    try await following(folder, first) { try await waitUntil { try await isLive(first, "a") } }
    #expect(first.sidecar.metrics.snapshot.gapsByHook[.tail] == nil)
    folder.write("GET 200 - /b\n", to: "log")
    folder.write("stands for the compressed one", to: "log.1.gz")
    // Create the new log before the old one is removed, as logrotate does, so that it does not get the same inode
    // number.
    folder.write("GET 200 - /c\n", to: "log.new")
    folder.rename("log.new", "log")
    let second = try await EntryFixture()
    try await following(folder, second) {
      try await waitUntil { try await isLive(second, "c") }
    }
    #expect(second.sidecar.metrics.snapshot.gapsByHook[.tail] == 1)
    #expect(try await second.record("b") == nil)
  }

  // MARK: Syslog

  private func send(_ texts: [String], to path: String) {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: Array(path.utf8)) }
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
    defer { close(descriptor) }
    withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        precondition(connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0)
      }
    }
    for text in texts {
      let bytes = Array(text.utf8)
      precondition(Glibc.send(descriptor, bytes, bytes.count, 0) == bytes.count)
    }
  }

  @Test("Datagrams of nginx become hits")
  func datagrams() async throws {
    let folder = TemporaryDirectory()
    let fixture = try await EntryFixture("c:ttl=10s", "d:ttl=10s")
    let path = folder.path + "/hits.sock"
    let mappings = [
      HookMapping(cache: "c", strippedPrefixes: ["/c/"]), HookMapping(cache: "d", strippedPrefixes: ["/d/"]),
    ]
    let hook = try SyslogHook(path: path, mappings: mappings, sidecar: fixture.sidecar, logger: quietLogger)
    hook.start()
    let header = "<190>Nov 23 05:44:18 nginx: "
    send(
      [header + "PUT 201 77 /c/k", header + "GET 404 - /c/miss", "<190>no end", "GET 200 - /d/bare"]
        + (0..<300).map { header + "GET 200 - /c/k\($0)" }, to: path)
    try await waitUntil {
      try await isLive(fixture, "k299") && fixture.sidecar.metrics.snapshot.unparsableByHook[.syslog] == 1
    }
    #expect(try await fixture.record("k")?.sizeBytes == 77)
    #expect(try await fixture.record("miss") == nil)
    // The batches of different caches are carried out one after another.
    try await waitUntil { try await fixture.sidecar.entry("bare", in: fixture.sidecar.caches["d"]!) != nil }
    try await hook.stop()
  }

  @Test("A socket in use is left alone, and a stale one is replaced")
  func sockets() async throws {
    let folder = TemporaryDirectory()
    let fixture = try await EntryFixture()
    let path = folder.path + "/hits.sock"
    func open() throws -> SyslogHook {
      try SyslogHook(path: path, mappings: [], sidecar: fixture.sidecar, logger: quietLogger)
    }
    do {
      let hook = try open()
      #expect(throws: SyslogHook.Failure.self) { try open() }
      withExtendedLifetime(hook) {}
    }
    // Another test may be starting a process, which has copies of the descriptors until it calls exec.
    try await waitUntil { (try? open()) != nil }
    unlink(path)
    folder.write("data", to: "hits.sock")
    #expect(throws: SyslogHook.Failure.self) { try open() }
    #expect(throws: SyslogHook.Failure.self) {
      try SyslogHook(
        path: String(repeating: "x", count: 200), mappings: [], sidecar: fixture.sidecar, logger: quietLogger)
    }
  }
}

import Foundation
import TestSupport
import Testing
import Wire

extension WireServerTests {
  @Test("A socket's path may have the system's full length", arguments: [1, 40])
  func longSocketPaths(nameBytes: Int) async throws {
    let directory = TemporaryDirectory()
    let folder = directory.file(String(repeating: "d", count: 107 - directory.path.utf8.count - 2 - nameBytes))
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
    let path = "\(folder)/" + String(repeating: "s", count: nameBytes)
    #expect(path.utf8.count == 107)
    try await withServer { server in
      try await server.listenUnix(path: path, mode: 0o600, services: testServices())
      #expect(try await shell("stat -c %a \(path)").text == "600\n")
      #expect(try await shell("curl -s --unix-socket \(path) http://x/hello").text == "hello\n")
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder).isEmpty)
  }

  @Test("Only a stale socket file is replaced")
  func staleSocket() async throws {
    let directory = TemporaryDirectory()
    let path = directory.file("s")
    // A process that has ended without deleting its socket.
    _ = try await shell(
      "python3 -c \"import socket; s = socket.socket(socket.AF_UNIX); s.bind('\(path)'); s.listen()\"")
    #expect(FileManager.default.fileExists(atPath: path))
    try await withServer { server in
      try await server.listenUnix(path: path, services: testServices())
      #expect(try await shell("curl -s --unix-socket \(path) http://x/hello").text == "hello\n")
      let file = directory.file("precious")
      try "data".write(toFile: file, atomically: true, encoding: .utf8)
      await #expect(throws: WireError.notASocket(file)) {
        try await server.listenUnix(path: file, services: testServices())
      }
      #expect(try String(contentsOfFile: file, encoding: .utf8) == "data")
      let long = directory.file(String(repeating: "x", count: 120))
      await #expect(throws: WireError.socketPathTooLong(long, maxBytes: 107)) {
        try await server.listenUnix(path: long, services: testServices())
      }
    }
  }
}

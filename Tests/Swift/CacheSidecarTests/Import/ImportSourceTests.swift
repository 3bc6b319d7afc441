import CacheSidecar
import FolderCore
import FolderIO
import Foundation
import HostSupport
import Janitors
import Primitives
import Synchronization
import TestSupport
import Testing
import TextFormats

private struct Tree {
  let directory = TemporaryDirectory()
  var path: String { directory.path }

  func write(_ name: String, _ bytes: [UInt8] = Array("hello".utf8), usedSecondsAgo seconds: Double = 0) throws {
    let url = URL(fileURLWithPath: path + "/" + name)
    try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
    try Data(bytes).write(to: url)
    var times = [timeval](repeating: timeval(), count: 2)
    let then = Date().timeIntervalSince1970 - seconds
    times[0].tv_sec = Int(then)
    times[1].tv_sec = Int(then)
    // A time of whole seconds would be the date of a file that was just unpacked.
    times[1].tv_usec = 1
    #expect(utimes(url.path, times) == 0)
  }

  func source(layout: String = "{key}") throws -> ImportSource {
    var settings = FolderSettings(root: path)
    settings.layout = layout
    return try ImportSource(FolderRoot(path: path), FolderRules(settings)) { Issue.record("\($0)") }
  }
}

private func components(_ path: String) -> [[UInt8]] { path.split(separator: "/").map { Array($0.utf8) } }

@Suite struct LayoutKeyTests {
  private func key(_ layout: String, _ path: String, head: [UInt8] = []) throws -> String? {
    try JanitorLayout(layout).key(of: components(path)) { head }?.text
  }

  @Test("Each layout finds the key of a file")
  func inverse() throws {
    #expect(try key("{key}", "cas/ab/abcd") == "cas/ab/abcd")
    #expect(try key("{key:0:2}/{key}", "ab/abcd") == "abcd")
    #expect(try key("{key:0:2}/{key}", "xx/abcd") == nil)
    #expect(try key("{key:0:2}/{key}", "ab/ab/cd") == "ab/cd")
    #expect(try key("v1/{key:0:1}/{key:1:1}/{key}.blob", "v1/a/b/abcd.blob") == "abcd")
    #expect(try key("v1/{key:0:1}/{key:1:1}/{key}.blob", "v1/a/b/abcd.blob.tmp") == nil)
    #expect(try key("{key}/{key}", "ab/ab") == "ab")
    #expect(try key("{key}/{key}", "ab/ac") == nil)
    #expect(try key("bazel-disk", "cas/ab/abcd") == "cas/abcd")
    #expect(try key("bazel-disk", "cas/ab/xbcd") == nil)
    #expect(try key("bazel-remote", "cas.v2/ab/abcd") == "cas/abcd")
    #expect(try key("bazel-remote", "cas/ab/abcd") == nil)
    #expect(try key("bazel-disk", "tmp/ab/abcd") == nil)
    #expect(try key("bazel-disk", "blake3/cas/ab/abcd") == "blake3/cas/abcd")
    #expect(try key("bazel-disk", "blake3/tmp/ab/abcd") == nil)
    #expect(try key("bazel-disk", "other/cas/ab/abcd") == nil)
    #expect(try key("bazel-remote", "raw/ab/abcd") == nil)
    #expect(try key("bazel-remote:raw", "raw/ab/abcd") == "ac/abcd")
    #expect(try key("bazel-remote:raw", "cas.v2/ab/abcd") == "cas/abcd")
    #expect(try key("bazel-remote:raw", "ac/ab/abcd") == nil)
    let hash = String(repeating: "ab", count: 32)
    #expect(try key("buildgrid", "cas/objects/ab/\(hash.dropFirst(2))") == "cas/\(hash)")
    #expect(try key("buildgrid", "cas/index/ab/\(hash.dropFirst(2))") == nil)
    #expect(try key("{key}", String(repeating: "k", count: 200)) != nil)
    #expect(try key("{key}", Array(repeating: "k", count: 600).joined(separator: "/")) == nil, "over 1,024 bytes")
  }

  @Test("The key of an nginx cache file is read from the file")
  func nginx() throws {
    // nginx names the file by the MD5 of "http://up/cas/x".
    let header = [UInt8](repeating: 7, count: 300) + Array("\nKEY: http://up/cas/x\nHTTP/1.1 200 OK\r\n".utf8)
    let digest = "fb2a12cdbc3bb6ea7d2cc1a6e06a0ac0"
    let real = try JanitorLayout("nginx").components(of: "http://up/cas/x").map { String(decoding: $0, as: UTF8.self) }
    #expect(real.count == 3 && real[2].count == digest.count)
    #expect(try key("nginx", real.joined(separator: "/"), head: header) == "http://up/cas/x")
    #expect(try key("nginx", "0/ac/\(digest)0", head: header) == nil, "a temporary file")
    #expect(try key("nginx", real.joined(separator: "/"), head: Array(header.prefix(310))) == nil)
  }

  @Test("Random keys lead to their files and back")
  func randomKeys() throws {
    var random = SeededGenerator(seed: 7)
    let letters = Array("abc/._-0123".utf8)
    for layout in ["{key}", "{key:0:2}/{key}", "x{key:1:2}/y/{key}.z", "bazel-disk"] {
      let layout = try JanitorLayout(layout)
      for _ in 0..<2_000 {
        let bytes = (0..<Int.random(in: 3...12, using: &random)).map { _ in letters.randomElement(using: &random)! }
        let key = layout == (try JanitorLayout("bazel-disk")) ? Bytes(Array("cas/".utf8)) + Bytes(bytes) : Bytes(bytes)
        guard let components = try? layout.components(of: key) else { continue }
        guard let back = layout.key(of: components, head: { [] }) else { continue }
        #expect(try layout.components(of: back) == components, "\(key) \(back)")
      }
    }
  }
}

@Suite struct ImportSourceTests {
  @Test("An import registers each file with its size and idle time")
  func registrations() throws {
    let tree = Tree()
    try tree.write("ab/abcd", usedSecondsAgo: 3_600)
    try tree.write("ab/other", usedSecondsAgo: 10)
    try tree.write("README")
    var source = try tree.source(layout: "{key:0:2}/{key}")
    let now = Int64(Date().timeIntervalSince1970 * 1_000)
    let first = source.next(maxFiles: 10, now: now)
    let batch = try #require(first)
    #expect(batch.files == 1 && batch.bytes == 5)
    let line = try JSONValue(parsing: batch.body.dropLast()[...], maxBytes: 1_000)
    #expect(line["key"] == .text("abcd") && line["size"] == .integer(5))
    guard case .number(let idle)? = line["idle"] else {
      Issue.record("\(line)")
      return
    }
    #expect((3_599...3_700).contains(idle))
    #expect(source.skipped.foreign == (2, "README"))
    #expect(source.next(maxFiles: 10, now: now) == nil)
  }

  @Test("An import counts the files that it skips")
  func skippedFiles() throws {
    let tree = Tree()
    for name in ["ccache.conf", "ab/abcd", "ab/stats"] { try tree.write(name) }
    var source = try tree.source()
    let batch = source.next(maxFiles: 10, now: 0)
    #expect(batch?.files == 1 && source.skipped.leftOut == (2, "ab/stats") && source.skipped.foreign.count == 0)
  }

  /// The access time does not change for a day after an update, so the last read may have been up to a day later.
  @Test("The idle time allows for reads that relatime has not recorded")
  func relatime() throws {
    let tree = Tree()
    try tree.write("read", usedSecondsAgo: 1_000)
    try tree.write("never", usedSecondsAgo: 1_000)
    let path = tree.path + "/read"
    /// Reads the file. Returns whether its access time is later than its last change.
    func read() -> Bool {
      _ = FileManager.default.contents(atPath: path)
      var status = stat()
      #expect(stat(path, &status) == 0)
      return (status.st_atim.tv_sec, status.st_atim.tv_nsec) > (status.st_ctim.tv_sec, status.st_ctim.tv_nsec)
    }
    // Other mounts record every read, or none.
    guard try FolderRoot(path: tree.path).mount.recording == .daily else { return }
    let begun = Date()
    // The clock of the file system advances in steps.
    while !read() { try #require(Date().timeIntervalSince(begun) < 60) }
    var source = try tree.source()
    let hour: Int64 = 3_600_000
    let now = Int64(begun.timeIntervalSince1970 * 1_000)
    let batch = source.next(maxFiles: 10, now: now + 25 * hour)
    let lines = try #require(batch).body.split(separator: 10).map { try JSONValue(parsing: $0, maxBytes: 1_000) }
    func idle(_ line: JSONValue) -> Double { if case .number(let idle)? = line["idle"] { idle } else { -1 } }
    #expect(lines.map { $0["key"] } == [.text("never"), .text("read")])
    #expect((90_000...92_000).contains(idle(lines[0])), "25 hours and the 1,000 seconds before")
    #expect((3_500...3_700).contains(idle(lines[1])), "an hour: a day less")
  }

  @Test("A stored position counts only for the import that wrote it")
  func position() throws {
    let directory = TemporaryDirectory()
    let position = ImportPosition(path: directory.file("state"), subject: "c {key} /cache")
    #expect(try position.load() == [])
    let odd: [[UInt8]] = [Array("cas".utf8), [0xff, 0x0a, 0x2f], Array("x".utf8)]
    try position.save(odd)
    #expect(try position.load() == odd)
    #expect(throws: JanitorError.self) {
      try ImportPosition(path: directory.file("state"), subject: "d {key} /cache").load()
    }
    try position.remove()
    #expect(try position.load() == [])
  }

  @Test("A damaged position is an error, not a crash", arguments: 0..<200) func damagedPosition(seed: Int) throws {
    var random = SeededGenerator(seed: UInt64(seed))
    let directory = TemporaryDirectory()
    let position = ImportPosition(path: directory.file("state"), subject: "s")
    try position.save([Array("cas".utf8), Array("abcd".utf8)])
    var bytes = try TemporaryDirectory.read(directory.file("state"))
    for _ in 0..<Int.random(in: 1...4, using: &random) {
      bytes[Int.random(in: 0..<bytes.count, using: &random)] = .random(in: 0...255, using: &random)
    }
    try? FileManager.default.removeItem(atPath: directory.file("state"))
    try TemporaryDirectory.write(bytes, to: directory.file("state"))
    if let loaded = try? position.load() { #expect(loaded.allSatisfy { !$0.isEmpty }) }
  }
}

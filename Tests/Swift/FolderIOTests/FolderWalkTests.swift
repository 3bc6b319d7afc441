import FolderCore
import FolderIO
import ShortForm
import Synchronization
import Testing

@Suite struct FolderWalkTests {
  @Test("A sorted walk continues after any position, even if that file is gone")
  func resume() throws {
    let tree = try Tree("f b/2 a ab/y b/1 b/c/x b/d z .leasehold-trash/1-2")
    func walk(after: String) throws -> [String] { try tree.walk(after: after).map(\.path.pathText) }
    let all = ["a", "ab/y", "b/1", "b/2", "b/c/x", "b/d", "z"]
    for (index, name) in ([""] + all).enumerated() { #expect(try walk(after: name) == Array(all[index...]), "\(name)") }
    #expect(try walk(after: "b/11") == ["b/2", "b/c/x", "b/d", "z"])
    #expect(try walk(after: "b/c") == ["b/c/x", "b/d", "z"], "a folder now, a file then")
    #expect(try walk(after: "ac/1/2") == ["b/1", "b/2", "b/c/x", "b/d", "z"])
    #expect(try walk(after: "zz") == [])
    #expect(try walk(after: "a/b") == Array(all[1...]), "a file now")
  }

  @Test("Links, special files and the checkouts of every system are not entries")
  func protections() throws {
    let tree = try Tree(
      "f a hg/.hg/x hg/main.c cvs/CVS/Root bare/HEAD bare/objects/1 bare/refs/1 CVS/blob; ln -s /etc out; mkfifo pipe")
    let wanted: [String: Protection?] = [
      "a": nil, "CVS/blob": nil, "hg": .checkout, "cvs": .checkout, "bare": .checkout, "out": .symbolicLink,
      "pipe": .specialFile,
    ]
    #expect(try tree.protections("file") == wanted)
  }

  @Test("Only a file with the signature is a cache tag, and a tag does not give up sources")
  func tags() throws {
    let tree = try Tree(
      """
      tag good; f text/CACHEDIR.TAG folder/CACHEDIR.TAG/x; mkdir empty link; : >empty/CACHEDIR.TAG; ln -s ../good/CACHEDIR.TAG link
      tag whole; git init -q whole; tag hg/target; mkdir hg/.hg
      tag repo/target; tag repo/tests; git init -q repo; git -C repo add tests
      """)
    let wanted: [String: Protection?] = [
      "good": nil, "repo/target": nil, "repo/tests": .tracked, "whole": .holdsCheckout, "hg/target": .unknownCheckout,
      "text/CACHEDIR.TAG": .invalidTag, "empty/CACHEDIR.TAG": .invalidTag, "link/CACHEDIR.TAG": .invalidTag,
    ]
    #expect(try tree.protections("marker=CACHEDIR.TAG") == wanted)
  }

  @Test("A directory counts blocks, an inode once, and is as young as its newest part")
  func directory() throws {
    let tree = try Tree(
      "f d/a; head -c 100000 /dev/urandom >d/b; ln d/b d/c; truncate -s 1G d/sparse; touch -d 2015-01-01 d/*")
    let entry = try #require(try tree.walk("depth=1").first)
    #expect(entry.sizeBytes == 5 + 100_000 + 1 << 30 && entry.inodes == 4 && entry.linked.isEmpty)
    #expect((100_000..<200_000).contains(entry.diskBytes))
    #expect(
      Retention(now: entry.times.changed, recording: .daily).idleMilliseconds(of: entry) < FileTimes.dayMilliseconds)
  }

  @Test(
    "Several threads find what one finds, also in a folder of several batches", .long, arguments: ["file", "depth=2"])
  func threads(unit: String) throws {
    let tree = try Tree(
      """
      for n in $(seq 40); do f $n/a $n/deep/er/b; done; f 7/.git/HEAD; mkdir flat big big/.hg
      seq -f flat/%0200g 15000 | xargs touch; seq -f big/%0100g 1500 | xargs touch
      """)
    let found = Mutex<[String]>([])
    WalkQueue(try FolderRoot(path: tree.path), FolderRules(try tree.settings(unit))) { walks in
      let paths = walks.joined().filter { $0.protection != .notAnEntry }.map(\.path.pathText)
      found.withLock { $0 += paths }
    }.run()
    let (parallel, single) = (found.withLock { $0 }, try tree.walk(unit).map(\.path.pathText))
    #expect(Set(parallel).symmetricDifference(single) == [] && parallel.count == (unit == "file" ? 15_080 : 41))
  }

  @Test("A folder below the deepest level is named at once, and the rest is walked")
  func depth() throws {
    let deepest = String(repeating: "d/", count: FolderRules.maxDepth)
    let tree = try Tree("f top \(deepest)last \(deepest)d/d/lost")
    #expect(try tree.protections() == ["top": nil, "\(deepest)last": nil, "\(deepest)d": .tooDeep])
  }
}

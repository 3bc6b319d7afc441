import FolderCore
import FolderIO
import Testing

/// The parts of the classification that need real folders: the content of files, the folders above the root, and samples.
@Suite struct EvidenceTests {
  /// Twenty blobs in `blobs`, whose names are in `$names`.
  private static let blobs =
    #"names=$(for n in $(seq 20); do echo $n | sha1sum | cut -c-40; done); for n in $names; do f blobs/$n; done"#

  private func entryCount(_ tree: Tree, below: String = "") throws -> Int {
    let walk = FolderWalk(try FolderRoot(path: tree.path + below), FolderRules(try tree.settings(below: below)))
    return walk.count { $0.protection == nil }
  }

  @Test(
    "A file that names the blobs is their index, and they stay",
    arguments: [
      #"echo "$names" >files.db"#, #"echo "$names" >list.json"#, #"mkdir state; echo "$names" >state/a.sqlite"#,
      "printf 'SQLite format 3' >index.db", "printf 'SQLite format 3' >library; truncate -s 4096 library",
      #"mkdir manifests; echo "$names" >manifests/latest"#,
    ])
  func index(script: String) throws {
    #expect(try entryCount(Tree("\(Self.blobs); \(script)")) == 0)
  }

  @Test(
    "A database that does not name them is a stray, and they can go",
    arguments: ["f index.db", "printf 'SQLite format 3' >visits.sqlite", "f report.json", "mkfifo index.db"])
  func stray(script: String) throws {
    #expect(try entryCount(Tree("\(Self.blobs); \(script)")) == 20)
  }

  @Test("Empty folders above a store are nothing, and neither is one file in a folder called meta")
  func weakSigns() throws {
    let tree = try Tree("mkdir -p gitlab-db grafana-db index locks a/b; cd a/b; \(Self.blobs); f meta/latest")
    #expect(try entryCount(tree, below: "/a/b/blobs") == 20)
    #expect(try entryCount(tree, below: "/a/b") == 20)
  }

  @Test("The index of a store covers a root inside it, unless that root is called a cache")
  func ancestors() throws {
    let tree = try Tree(
      """
      mkdir a b c; cd a; \(Self.blobs); f index/1 locks/1; cp -r blobs cache
      cd ../b; \(Self.blobs); echo "$names" >files.db; cd ../c; \(Self.blobs); f app.db config.yaml
      """)
    #expect(
      try ["/a/blobs", "/a/cache", "/b/blobs", "/c/blobs"].map { try entryCount(tree, below: $0) } == [0, 20, 0, 20])
  }

  @Test("A tagged folder with a known cache in it is not one entry")
  func toolInTagged() throws {
    let tree = try Tree("tag .t; f .t/state .t/c/.package-cache .t/c/registry/src/i/a/lib.rs")
    #expect(try tree.walk().filter { $0.protection == nil }.map(\.path.pathText) == [".t/c/registry/src/i/a"])
  }

  @Test("One entry has the same protection by itself as in a walk, also where the samples are not whole")
  func finder() throws {
    let tree = try Tree(
      """
      for n in $(seq 40); do f jobs/$n/app.tar.gz jobs/$n/out/log mine/p$n/src/main.c mine/p$n/notes; done
      f jobs/7/db/config jobs/7/db/index/1 mine/photos/a
      """)
    let finder = EntryFinder(try FolderRoot(path: tree.path), FolderRules(try tree.settings()))
    let entries = try tree.walk()
    #expect(entries.filter { finder.entry($0.path)?.protection != $0.protection }.map(\.path.pathText) == [])
    #expect(entries.count == 163)
  }
}

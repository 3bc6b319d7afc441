import FolderCore
import Testing

/// What can go in a folder that no profile knows, as a table.
@Suite struct ClassificationTests {
  struct Row: Sendable, CustomTestStringConvertible {
    let testDescription: String
    /// Each of these files is an entry.
    var files = ""
    /// These files go only together, with the first folder of their paths.
    var whole = ""
    var kept = ""
    var settings = ""
    var isJob = false

    init(
      _ name: String, files: String = "", whole: String = "", kept: String = "", with settings: String = "",
      isJob: Bool = false
    ) {
      testDescription = name
      self.files = files
      self.whole = whole
      self.kept = kept
      self.settings = settings
      self.isJob = isJob
    }

    func check(isCacheHome: Bool = false, judgement: FolderJudgement? = nil) throws {
      var wanted: [String: String?] = [:]
      for path in ListedFolder.expand(files) { wanted[path] = path }
      for path in ListedFolder.expand(whole) { wanted[path] = String(path.prefix { $0 != "/" }) }
      for path in ListedFolder.expand(kept) { wanted[path] = .some(nil) }
      let rules = try FolderRules(settings, isJob: isJob, judgement: judgement)
      let folder = ListedFolder(files: Array(wanted.keys), isCacheHome: isCacheHome, rules: rules)
      let found = folder.keys()
      #expect(wanted.keys.filter { found[$0] != wanted[$0] }.sorted() == [])
    }
  }

  static let stores = [
    "#{1..30}", "ab/#{1..9} cd/#{10..19} 0f/#{20..29}", "ac/#{1..9} cas/#{10..29}", "blob{1..30}",
    "blobs/item-{1..30}.bin",
    "app-1.{1..30}.tar.gz", "report-{1..30}.pdf", "v1/app.zip v2/app.zip releases/a.jar snapshots/b.jar",
    "job-{1..9}/app.tar.gz job-{1..9}/build.log job-{1..9}/metadata.json job-{1..9}/report/index.html",
    "job-{1..9}/out/main.o job-{1..9}/junit.xml job-{1..9}/.done job-{1..9}/main.3f2a1b9c.js", "#{1..30}.js",
    "dump-{1..30}.sqlite",
    "08a35293e09f508494096c1c1b3819edb9df50db/build.log 7c1b3db/build.log db20a4f/build.log 5e5e{1..20}db/build.log",
    "9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dc{10..19}b/build.log 9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dc{1..9}db/build.log",
    "g/k8s-manifests/default/cache.zip g/product-catalog/default/cache.zip g/api/node_modules/cache.zip g/index/a/cache.zip",
    "k8s-manifests/{1..9}.log web/{1..9}.log",
    "job-{1..9}/bin/app job-{1..9}/build.log",
    "job-{1..9}/app.jar job-{1..9}/pom.xml",
    "left-pad/package.json left-pad/left-pad-1.{1..9}.tgz @a/b/package.json @a/b/b-1.0.tgz",
  ]
  static let strays = [
    "main.c", "cleanup.sh", "scripts/cleanup.sh", "Makefile", "package.json", "config.json", "settings.ini", "index.db",
    "id_rsa",
    ".env", "credentials", ".lock", "bin/tool", ".ssh/authorized_keys", ".bashrc",
  ]

  @Test("A store that the user names is plain, whatever its files are called", arguments: stores)
  func store(files: String) throws {
    try Row("", files: files).check()
    try Row("", files: files, kept: "CACHEDIR.TAG").check()
    try Row("", files: files, isJob: true).check()
  }

  @Test("One stray file stays, and does not stop the cleaning of a store", arguments: stores)
  func stray(files: String) throws {
    for stray in Self.strays {
      try Row(stray, files: files, kept: stray).check()
    }
  }

  static let named = [
    Row("a backup", kept: "config keys/#1 index/#2 snapshots/#3 data/ab/#4"),
    Row("a database with its settings", kept: "PG_VERSION postgresql.conf base/1/{1..20} pg_wal/#"),
    Row("a flat database", kept: "CURRENT LOCK MANIFEST-000004 00000{1..9}.ldb 000010.log"),
    Row("numbered databases with their description", kept: "log.1.base.rdb log.1.incr.aof log.manifest"),
    Row("an index beside a tree", kept: "vfs/remote/backup.tar.gz vfsMeta/remote/backup.tar.gz"),
    Row("a program's parts, each with a database", kept: "net/kv.db volumes/a.db build/b.db layers/x{1..9}/link"),
    Row("settings with an index that is still empty", kept: "config keystore/k blocks/AB/{1..20}.data"),
    Row("a folder that is really called db", kept: "app.conf db/{1..5}.seg files/{1..20}"),
    Row("a database that has only an extension as its name", files: "blob{1..9}", kept: ".sqlite"),
    Row("short hashes that end like a database", files: "e7f6c011776e8db{1..9} e7f6c011776e8db{1..9}.tag"),
    Row("a manifest with an archive and its checksum", files: "j/app.jar j/app.jar.sha1 j/pom.xml"),
    Row("one file in a folder called meta", files: "ac/#{1..9} cas/#{10..29} meta/#"),
    Row(
      "the settings of each job", files: "job-{1..9}/metadata.json job-{1..9}/logs/a.log",
      kept: "job-{1..9}/config.yaml"),
    Row("a few files under a digest", files: "blob{1..9}", whole: "#/contents #/url"),
    Row("many files under a digest", files: "#/f{1..9}"),
    Row("the same by the user's word", files: "#/contents #/url", with: "unit=file"),
    Row("credentials and settings", kept: "config credentials cli/history/{1..5}.json"),
    Row("an installation", kept: "bin/tool lib/data.bin share/words"),
    Row("a program with its libraries", kept: "chrome libEGL.so libGL.so.2 resources.pak locales/{1..20}.pak"),
    Row("a package with a stamp", files: "blob{1..9}", kept: "pkg/INSTALLATION_COMPLETE pkg/data/{1..20}.bin"),
    Row("a wheel", kept: "a-1.0.dist-info/RECORD a/data/{1..20}"),
    Row(
      "installed gems",
      kept: """
        gems/a-1.0/lib/a.rb gems/a-1.0/data/words gems/b-2.0/lib/b.rb specifications/a-1.0.gemspec cache/a-1.0.gem
        extensions/a-1.0/a.so
        """),
    Row(
      "projects without git, and what lies beside them",
      kept: "hello/main.c hello/hello thesis/one.tex thesis/fig1.pdf infra/main.tf notes/todo photos/a.jpg plan.md"),
    Row("sources with numbers as names", kept: "f{1..40}.c"),
    Row("a notebook", kept: "2026-01-{10..20}.md"),
    Row(
      "a cache beside projects", files: "tagged/#{1..9}",
      kept: "a/main.c a/b.c b/main.go c/x.rs build-cache/#{10..19} tagged/CACHEDIR.TAG"),
    Row("a checkout in a store", files: "a/blob b/blob c/blob", kept: "x/.git/HEAD x/blob"),
    Row("a backup in a store", files: "a/blob{1..9} b/blob", kept: "x/config x/index/#1 x/data/#2"),
    Row("strays among digests", files: "ab/#{1..9} cd/#{10..19} a.tar.gz", kept: "README notes.txt fuzz/input"),
    Row("a collection beside digests", files: "ab/#{1..9} cd/#{10..19} logs/{1..20}.log"),
    Row(
      "a service's home", files: "blob{1..9}", kept: ".bashrc .profile .ssh/id .config/a/b .local/share/a/b .cache/a/b"),
    Row("a tagged folder of pairs", kept: "CACHEDIR.TAG 3.11/m{1..9}.meta.json 3.11/m{1..9}.data.json"),
    Row(
      "the same one level down", files: "blob{1..9}", whole: "c/CACHEDIR.TAG c/m{1..9}.meta.json c/m{1..9}.data.json"),
    Row("pairs, by their times", files: "a{1..9}.o a{1..9}.d"),
    Row("pairs, by what a job opens", kept: "a{1..9}.o a{1..9}.d", isJob: true),
    Row(
      "the user's word", files: "config index/#1 data/#2 main.c", kept: ".ssh/id p/package.json p/a", with: "unit=file"),
    Row(
      "the word on a known folder", files: "c/.package-cache c/credentials.toml", kept: "x/config x/index/#1",
      with: "tools=off"),
    Row("an included name", files: "blob{1..9} a.py", kept: "b.c", with: "include=*.py"),
  ]

  @Test("In a folder that the user names, somebody's data stays", arguments: named)
  func namedFolder(row: Row) throws { try row.check() }

  static let found = [
    Row("anything", kept: "vim/undo/%u%a.txt editor/history/{1..20} loose.bin"),
    Row("digests alone", kept: "editor/#{1..20}"),
    Row("archives", kept: "uploader/cache/a{1..20}.tar.gz"),
    Row("digests in shards", kept: "a/ab/#{1..9} a/cd/#{10..19}"),
    Row("digests in a folder called cache", kept: "a/image-cache/#{1..30}.png"),
    Row("a tag below settings", kept: "a/settings.json a/cache/CACHEDIR.TAG a/cache/#{1..20}"),
    Row("a backup", kept: "a/config a/index/#1 a/data/ab/#{2..9} a/data/cd/#{10..19}"),
    Row("tagged digests", files: "a/#{1..20}", kept: "a/CACHEDIR.TAG"),
    Row("any other tagged folder", whole: "a/CACHEDIR.TAG a/index.db a/f{1..9}"),
    Row("a tagged folder with credentials", kept: "a/CACHEDIR.TAG a/token a/f{1..9}"),
    Row("the user's word is not about the programs' folders", files: "loose.bin", kept: "a/f{1..9}", with: "unit=file"),
    Row("unless it is a depth", whole: "a/f{1..9}", kept: ".ssh/id", with: "unit=depth=1"),
  ]

  @Test("In the cache home, only what has a tag can go", arguments: found)
  func cacheHome(row: Row) throws { try row.check(isCacheHome: true) }

  static let arrivals = [
    Row("an index", files: "ac/#{1..9} cas/#{10..19} meta/latest index/1 index/2 refs/a/b"),
    Row("settings with a key", files: "ac/#{1..9} blob1", kept: "config.json cert.pem"),
    Row("a backup", files: "x/index/#1 x/data/#2", kept: "x/config"),
    Row("the sign of a tool", files: "cas/#{1..9} blob1", kept: "pyvenv.cfg cas/pyvenv.cfg"),
    Row("the mark of a checkout", files: "cas/#{1..9} blob1", kept: ".git/HEAD cas/.git/HEAD"),
    Row("both in a new folder", files: "cas/#1", kept: "cas/.git/HEAD cas/pyvenv.cfg"),
    Row("a real checkout", files: "cas/#{1..9}", kept: "x/.git/HEAD x/.git/objects/a x/picture.png"),
    Row("a personal folder", files: "cas/#{1..9}", kept: "cas/.ssh/id"),
    Row("a real environment", files: "cas/#{1..9}", whole: "e/pyvenv.cfg e/bin/python e/lib/a.py"),
    Row(
      "any name, by the user's word", files: "pyvenv.cfg .git/HEAD .ssh/id a.lock tmp/a ccache.conf x/.git/objects/a",
      with: "unit=uploads"),
  ]

  @Test("What arrives in a judged folder protects at most itself", arguments: arrivals)
  func arrival(row: Row) throws {
    var judgement = FolderJudgement(.plain)
    try row.check(judgement: judgement)
    judgement.mayBecomeTools = true
    try row.check(judgement: judgement)
  }

  @Test("What a judgement has kept stays, whatever arrives around it")
  func storedDoubts() throws {
    var judgement = FolderJudgement(.plain)
    judgement.doubts = [Array("x".utf8): Doubt(.store), Array("README".utf8): Doubt(.strayFile)]
    try Row("", files: "blob{1..9} y/README", kept: "x/blob{1..30} README").check(judgement: judgement)
    try Row("", kept: "blob{1..30}").check(judgement: FolderJudgement(.kept(Doubt(.store))))
  }

  @Test("A tool moves into a folder only while that was empty, and nothing was deleted in it")
  func laterTool() throws {
    let files = ListedFolder.expand(".package-cache bin/tool registry/src/i/a/data")
    var judgement = FolderJudgement(.plain)
    func keys() throws -> Set<String> {
      Set(ListedFolder(files: files, rules: try FolderRules("", judgement: judgement)).keys().values.compactMap(\.self))
    }
    #expect(try keys() == Set(files))
    judgement.mayBecomeTools = true
    #expect(try keys() == ["registry/src/i/a"])
  }

  @Test("A stored judgement comes back whole, and a damaged or later one is refused")
  func storedForm() throws {
    var judgement = FolderJudgement(.kept(Doubt(.store, ["config", "index/"], hasCredentials: true)))
    judgement.identity = "12 34"
    judgement.doubts[[0xff, 0x2f, 0x61]] = Doubt(.strayFile)
    judgement.unjudged = [Array("x".utf8)]
    let bytes = judgement.encoded()
    #expect(try FolderJudgement(decoding: bytes) == judgement)
    for position in bytes.indices {
      var damaged = bytes
      damaged[position] ^= 1
      #expect(throws: FolderJudgement.Failure.self) { try FolderJudgement(decoding: damaged) }
      #expect(throws: FolderJudgement.Failure.self) { try FolderJudgement(decoding: Array(bytes[..<position])) }
    }
  }

  @Test("A known unit can go deep inside an unknown folder, and inside somebody's data")
  func knownUnit() throws {
    let files = ListedFolder.expand(
      "a/envs/e/pyvenv.cfg a/envs/e/bin/python a/envs/list.toml a/auth.toml a/cache/#{1..9}")
    let keys = ListedFolder(files: files, isCacheHome: true, rules: try FolderRules("")).keys()
    #expect(Set(keys.values.compactMap(\.self)) == ["a/envs/e"])
  }
}

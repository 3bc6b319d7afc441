import FolderCore
import FolderIO
import Foundation
import ShortForm
import TestSupport
import Testing
import ToolProfiles

/// Builds the listing of each tool in `Tests/Profiles`. A line has a path, its entry's key or `stays`, and perhaps a content.
@Suite struct ProfileTests {
  private static let listings = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../Profiles")

  /// Returns the key of each path; nil if it stays.
  private func build(_ tool: String, in tree: Tree) throws -> [String: String?] {
    let file = Self.listings.appending(path: tool.lowercased().replacing(" ", with: "-") + ".txt")
    var keys: [String: String?] = [:]
    for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") where !line.hasPrefix("#") {
      let fields = line.split(separator: "\t").map(String.init)
      let path = "\(tree.path)/\(fields[0])"
      let folder = String(path[..<path.lastIndex(of: "/")!])
      try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
      let usual = path.hasSuffix(FolderRules.cacheTag) ? FolderRules.cacheTagSignature : "data"
      let content = (fields.dropFirst(2).first ?? usual).replacing("\\n", with: "\n").replacing("{self}", with: folder)
      if content.hasPrefix("-> ") {
        try FileManager.default.createSymbolicLink(atPath: path, withDestinationPath: String(content.dropFirst(3)))
      } else if !path.hasSuffix("/") {
        try Data(content.utf8).write(to: URL(filePath: path))
      }
      keys[fields[0]] = .some(fields[1] == "stays" ? nil : fields[1])
    }
    return keys
  }

  private func existing(_ keys: [String: String?], in tree: Tree) -> Set<String> {
    Set(keys.keys.filter { faccessat(AT_FDCWD, "\(tree.path)/\($0)", F_OK, AT_SYMLINK_NOFOLLOW) == 0 })
  }

  /// Returns why the entry stays; nil if it has gone. It tries again while a process holds the entry, as the janitor does:
  /// other tests start processes, and those inherit the descriptors that this test has open at that moment.
  private func expire(_ path: FolderPath, in folder: CacheFolder, as name: String) async -> Verdict? {
    var verdict: Verdict?
    _ = await holdsInTime {
      let removal = folder.remove(path, DeletionRequest(.expired, lastUseMilliseconds: .max), as: name)
      verdict = if case .stays(let facts) = removal { facts.verdict } else { nil }
      return verdict != .wait(.held)
    }
    return verdict
  }

  /// Deletes every entry, the innermost first, and calls `check` after each.
  private func clean(_ settings: FolderSettings, check: (String) -> Void = { _ in }) async throws {
    var settings = settings
    settings.cleansRunners = true
    // A runner's files are new, as if a job had just begun.
    settings.holdMilliseconds = 0
    let folder = try CacheFolder(settings)
    try folder.beginDeleting()
    let entries = folder.beginScan().filter { $0.protection == nil }.sorted { $0.path.count > $1.path.count }
    for (number, entry) in entries.enumerated() {
      #expect(await expire(entry.path, in: folder, as: "\(number)") == nil, "\(entry.path.pathText)")
      check(entry.path.pathText)
    }
  }

  @Test(
    "Each entry takes exactly its own paths along, and the rest stays for good", .long,
    arguments: Profile.all.map(\.name))
  func listing(tool: String) async throws {
    let tree = try Tree(":")
    let keys = try build(tool, in: tree)
    var (left, deleted): (_, Set<String>) = (Set(keys.keys), [])
    try await clean(tree.settings()) { key in
      let gone = left.subtracting(existing(keys, in: tree))
      #expect(gone == Set(keys.filter { $0.value == key }.keys), "\(key)")
      left.subtract(gone)
      deleted.insert(key)
    }
    #expect(deleted.symmetricDifference(keys.values.compactMap(\.self)) == [])
    #expect(try tree.walk().filter { $0.protection == nil }.map(\.path.pathText) == [], "it is still recognised")
  }

  @Test(
    "With any folder of a cache as the root, no entry is less than a whole part", .long,
    arguments: Profile.all.map(\.name))
  func rootInside(tool: String) throws {
    let tree = try Tree(":")
    let keys = try build(tool, in: tree)
    func parts(_ entries: some Sequence<FolderEntry>) -> [String] {
      entries.filter { $0.protection == nil }.flatMap { $0.parts.isEmpty ? [$0.path] : $0.parts.map(\.path) }.map(
        \.pathText)
    }
    let (all, finder) = (
      Set(parts(try tree.walk())), EntryFinder(try FolderRoot(path: tree.path), FolderRules(try tree.settings()))
    )
    for root in Set(keys.keys.flatMap { path in path.indices.filter { path[$0] == "/" }.map { String(path[..<$0]) } }) {
      let inner = Array("\(root)/x".utf8)
      guard let folder = finder.tool(at: inner) ?? finder.membership(of: inner)?.tool else { continue }
      // Jobs have their own caches in the folder of a runner, and tools in `node_modules/.cache`.
      if folder.layout.runner != nil || root.contains("node_modules/.cache/") { continue }
      let found = parts(FolderWalk(try FolderRoot(path: "\(tree.path)/\(root)"), FolderRules(try tree.settings())))
      #expect(Set(found.map { "\(root)/\($0)" }).subtracting(all) == [], "\(root)")
    }
  }

  private static let cargoHome =
    "f c/.package-cache c/credentials.toml c/registry/src/i/a/lib.rs c/git/checkouts/b/1/.git/HEAD"

  @Test("An existing set-up gets the protection at once, and new deletions only by its setting")
  func existingSetUp() throws {
    let tree = try Tree(Self.cargoHome)
    func entries(_ tools: FolderSettings.Tools) throws -> [String] {
      var settings = try tree.settings()
      (settings.release, settings.tools) = (.v03, tools)
      return try CacheFolder(settings).beginScan().filter { $0.protection == nil }.map(\.path.pathText).sorted()
    }
    #expect(try entries(.auto) == ["c/registry/src/i/a"])
    #expect(try entries(.on) == ["c/git/checkouts/b/1", "c/registry/src/i/a"])
    #expect(try entries(.off) == ["c/.package-cache", "c/credentials.toml", "c/registry/src/i/a/lib.rs"])
  }

  @Test("The entries of a CI runner go only under a new watch, or by a setting")
  func runnerOfExistingSetUp() throws {
    let tree = try Tree("f _PipelineMapping/team/app/PipelineFolder.json app/app/.git/HEAD")
    func protection(_ change: (inout FolderSettings) -> Void) throws -> Protection?? {
      var settings = try tree.settings()
      settings.cleansRunners = true
      change(&settings)
      return try CacheFolder(settings).beginScan().first { $0.path.pathText == "app" }.map(\.protection)
    }
    #expect(try protection { _ in } == .some(nil))
    #expect(try protection { $0.cleansRunners = false } == .ofRunner)
    #expect(try protection { $0.release = .v05 } == .needsConsent)
    let agreed = try protection { settings in
      settings.release = .v05
      settings.tools = .on
    }
    #expect(agreed == .some(nil))
  }

  @Test("Among projects, only build folders without tracked files are entries")
  func projects() throws {
    let tree = try Tree(
      """
      \(Self.cargoHome); f notes a/Cargo.toml b/Cargo.toml a/src/main.rs
      f a/target/.rustc_info.json b/target/.rustc_info.json c2/target/own
      tag a/target; tag b/target; git init -q a; git init -q b; git -C b add target
      """)
    #expect(try tree.protections("projects") == ["a/target": nil, "b/target": .tracked])
  }

  @Test("A unit waits while its tool holds a lock, even a shared one above the root")
  func lock() async throws {
    let tree = try Tree(Self.cargoHome)
    let folder = try CacheFolder(tree.settings(below: "/c/registry"))
    try folder.beginDeleting()
    let unit = Array("src/i/a".utf8)
    let file = open(tree.path + "/c/.package-cache", O_RDONLY | O_CLOEXEC)
    defer { close(file) }
    try #require(flock(file, LOCK_SH) == 0)
    #expect(await expire(unit, in: folder, as: "1") == .wait(.toolLock))
    try #require(flock(file, LOCK_UN) == 0)
    #expect(await expire(unit, in: folder, as: "1") == nil)
    #expect(folder.root.lacks(unit))
  }

  @Test("A unit waits until a process that has inherited one of its files has ended")
  func inheritedFile() async throws {
    let tree = try Tree("\(Self.cargoHome); mkfifo end; exec 9<c/registry/src/i/a/lib.rs; cat end &")
    let folder = try CacheFolder(tree.settings(below: "/c/registry"))
    try folder.beginDeleting()
    let unit = Array("src/i/a".utf8)
    _ = folder.remove(unit, DeletionRequest(.expired, lastUseMilliseconds: .max), as: "1")
    #expect(!folder.root.lacks(unit))
    try tree.run(": >end")
    #expect(await expire(unit, in: folder, as: "1") == nil)
    #expect(folder.root.lacks(unit))
  }
}

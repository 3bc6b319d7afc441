import FolderCore
import FolderIO
import Primitives
import SystemCalls
import Testing

@Suite struct RootGuardTests {
  private static let sources =
    "f a/\(String(repeating: "x", count: 200)) sra/a src/deep/main.c src-gen/x build/x; git add a sra src"

  @Test(
    "Tracked folders are refused with every form of git's index, and build folders are not",
    arguments: [
      ":", "git update-index --index-version 4", "git update-index --split-index", "f new; git add -N new",
      "git update-index --index-version 4 --split-index; echo more >src/deep/main.c; git add src",
      "git -c user.name=a -c user.email=a@b commit -qm 1; git sparse-checkout set --sparse-index a 2>/dev/null; f src/deep/main.c",
    ], ["sha1", "sha256"])
  func git(form: String, hash: String) throws {
    let tree = try Tree("git init -q --object-format=\(hash); \(Self.sources); \(form)")
    for tracked in ["/src", "/src/deep"] {
      #expect(RootGuard.refusal(of: try tree.settings(below: tracked))?.contains("a part of a source checkout") == true)
    }
    for untracked in ["/build", "/src-gen"] {
      #expect(RootGuard.refusal(of: try tree.settings(below: untracked)) == nil)
    }
  }

  @Test(
    "In a checkout that is not understood, only a folder with a cache tag is accepted",
    arguments: [
      "mkdir .hg", "mkdir .svn", "mkdir .jj", "f .git/HEAD .git/index", "echo 'gitdir: /gone' >.git",
      "git init -q; git -c user.name=a -c user.email=a@b commit -qm 1 --allow-empty; rm -f .git/index",
      "git init -q; git -c user.name=a -c user.email=a@b commit -qm 1 --allow-empty; git pack-refs --all; rm -f .git/index",
    ])
  func unknown(checkout: String) throws {
    let tree = try Tree("\(checkout); f src/main.c; tag target")
    #expect(RootGuard.refusal(of: try tree.settings(below: "/src"))?.contains("cannot be read") == true)
    #expect(RootGuard.refusal(of: try tree.settings(below: "/target")) == nil)
  }

  @Test("A damaged index is read without a crash, and one that is cut short is refused", arguments: [2, 4])
  func damagedIndex(version: Int) throws {
    let tree = try Tree("git init -q; \(Self.sources); git update-index --index-version \(version)")
    let sound = try WholeFile.read(tree.path + "/.git/index", maxBytes: 1 << 20).get()
    var random = SeededGenerator(seed: 1)
    #expect(sound.indices.allSatisfy { GitIndex(Array(sound[..<$0])) == nil })
    let understood = (0..<2_000).count { _ in
      var bytes = sound
      bytes[.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
      return GitIndex(bytes) != nil
    }
    #expect((1..<2_000).contains(understood))
  }

  @Test(
    "An excluded path protects its files in every form",
    arguments: ["ROOT/c/ex", "ROOT/c/ex/", "./ex", "ROOT/link/ex", "x/../ex", "/ex"])
  func excludedPaths(form: String) throws {
    let tree = try Tree("f c/ex/file c/x/ex/file; ln -s c link")
    var settings = try tree.settings(below: "/c")
    settings.excluded = [form.replacing("ROOT", with: tree.path)]
    settings.anchorExcludedPaths()
    #expect(
      ["ex/file", "x/ex/file"].map { FolderRules(settings).protection(ofFile: Array($0.utf8)) } == [.excluded, nil])
  }
}

import FolderCore
import Glibc
import Testing

@Suite struct RulesTests {
  private func rules(_ text: String = "") throws -> FolderRules {
    FolderRules(try FolderSettings(text)) { fnmatch($0, $1, 0) == 0 }
  }

  private func protected(_ rules: FolderRules, _ paths: [String]) -> [String] {
    paths.filter { rules.protection(ofFile: Array($0.utf8)) != nil }
  }

  /// The names that ccache, sccache, Gradle and Bazel's disk cache use.
  @Test("The cache program's own files are not entries")
  func ownFiles() throws {
    let own = [
      "ccache.conf", "CACHEDIR.TAG", "0/CACHEDIR.TAG", "0/stats", "0/f/stats", "0/f/stats.lock",
      "tmp/cpp_stdout.tmp.kLm2aB.i",
      "tmp/.cleaned", "lock/auto_cleanup.alive", "0/f/x.tmp.aB3xYz", "gc.properties", "build-cache-1.lock",
      "7f3a-8812.part",
      "7f3a.failed", ".sccachetmpAbC", "gc/lock", "tmp/0b1c-uuid", "lost+found/1", "cache.properties", "stats.db",
    ]
    let blobs = ["0/b/9dub0eb54clr631jodofii9atf26ep4M", "cas/ab/abcd", "a/tmp/b", "statistics/abcd", "main.o"]
    #expect(protected(try rules(), own + blobs) == own)
    #expect(protected(try rules("include=*"), own) == own.prefix(5) + ["gc.properties"])
  }

  @Test("Patterns match names, folders and paths, and only an import lets include win")
  func patterns() throws {
    let rules = try rules("exclude=*.txt+logs/+/ab/*.d+a[1],include=tmp/+stats*")
    let paths = [
      "a/b.txt", "b.txt.d", "x/logs/1", "logs", "ab/x.d", "ab/c/x.d", "c/ab/x.d", "tmp/1", "x.lock", "a[1]",
      "tmp/a.txt",
    ]
    #expect(protected(rules, paths) == ["a/b.txt", "x/logs/1", "ab/x.d", "x.lock", "a[1]", "tmp/a.txt"])
    let importing = FolderRules(rules.settings, includeWins: true) { fnmatch($0, $1, 0) == 0 }
    #expect(protected(importing, ["a/b.txt", "tmp/a.txt", "0/stats"]) == ["a/b.txt"])
  }

  @Test("A checkout of any system stays with every unit", arguments: FolderRules.checkoutMarks)
  func checkouts(mark: String) throws {
    let path = Array("x".utf8)
    for unit in ["unit=file", "unit=depth=2"] {
      let rules = try rules(unit)
      #expect(rules.role(ofFolder: path, in: .open, ListedFolder(files: [mark], rules: rules)) == .leftOut(.checkout))
    }
    #expect(
      try rules("unit=depth=1").protection(ofPart: path, of: Membership(path), isFolder: true, isOrdinary: true) {
        $0 == mark
      } == .holdsCheckout)
    #expect(
      try rules("unit=depth=1,delete-checkouts=true").protection(
        ofPart: path, of: Membership(path), isFolder: true, isOrdinary: true
      ) { $0 == mark } == nil)
  }

  @Test("Personal folders are refused in the user's language and places")
  func places() {
    let userDirs =
      "# XDG_X=\"/srv/c\"\nXDG_DOCUMENTS_DIR=\"$HOME/Dokumente\"\r\nXDG_DESKTOP_DIR=\"$HOME\"\nXDG_MUSIC_DIR=\"/big/My Music\""
    let variables = ["XDG_CONFIG_HOME": "/u/conf", "XDG_DATA_HOME": "/u/data"]
    let places = ProtectedPlaces(homes: [("/u", userDirs)], variable: { variables[$0] }, resolve: { $0 })
    let refused = [
      "/", "/usr/lib", "/u", "/u/Dokumente", "/u/Documents/tax", "/u/conf/app", "/u/data", "/u/.local/state", "/big",
      "/big/My Music/a", "/srv/ci/.ssh", "/srv/ci/.config/app", "/u/.aws", "/u/.kube",
    ]
    let accepted = ["/u/.cache", "/u/data/pnpm/store", "/u/Documents2", "/srv/c", "/big/cache", "/u/.kube/cache/http"]
    #expect((refused + accepted).filter { places.kind(of: $0, isTagged: false) != nil } == refused)
    #expect(places.kind(of: "/u/Documents/app/target", isTagged: true) == nil)
  }
}

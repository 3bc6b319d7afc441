import FolderCore
import FolderIO
import Testing

@Suite struct JudgementTests {
  private static let store = """
    for n in $(seq 10 49); do f $n/0123456789abcdef0123456789$n $n/fedcba9876543210fedcba9876$n; done
    f 10/README.txt 11/notes.txt; f 12/site/package.json 12/site/index.js 12/site/lib/a.js
    git init -q 13/checkout; tag 14/tagged; f 14/tagged/0123456789abcdef0123456789; git init -q 14/tagged/inner
    git init -q checkout; f site/package.json site/index.js
    f 15/.hidden/state 16/.ssh/id_rsa; ln -s nowhere 17/link
    """

  @Test(
    "A cleaning's walk makes the same judgement as a walk that only judges",
    arguments: [
      [], [("exclude", "12/"), ("exclude", "*.txt")], [("include", "*.txt")], [("unit", "file")], [("tools", "off")],
    ])
  func duringCleaning(options: [(String, String)]) throws {
    let tree = try Tree(Self.store)
    let root = try FolderRoot(path: tree.path)
    var settings = try tree.settings()
    try settings.take(options)
    let wanted = try #require(root.judge(by: settings))
    #expect(wanted.unjudged.contains(Array("checkout".utf8)))
    if options.isEmpty { #expect(wanted.doubts[Array("site".utf8)] != nil) }

    let draft = JudgementDraft(of: root, settings)
    WalkQueue(root, FolderRules(settings)) { walks in
      for walk in walks {
        walk.draft = draft
        while walk.next() != nil {}
      }
    }.run()
    var found = try #require(draft.judgement)
    found.madeAtMilliseconds = wanted.madeAtMilliseconds
    #expect(found == wanted)
  }

  @Test("The few files beside a program are kept, also if thousands of excluded names surround it")
  func programAmongManyNames() throws {
    // Long names fill many buffers of a listing. Without their dots, they would count as digests.
    let tree = try Tree(
      """
      logs() { seq -f '\(String(repeating: "long.", count: 40))%g.log' "$@" | xargs touch; }
      logs 1 1500
      f app/package.json app/index.js $(seq -f infos/info%g 5) $(seq -f notes/info%g 5)
      logs 1501 3000
      head -c 2M /dev/urandom >app/bundle.js
      """)
    var settings = try tree.settings()
    try settings.take([("exclude", "*.log")])
    let judgement = try FolderRoot(path: tree.path).judgementOfPrograms(by: settings)
    #expect(judgement?.root == .kept(Doubt(.projects)))
  }
}

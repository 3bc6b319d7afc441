import FolderCore
import Primitives
import Testing

extension FolderSettings {
  /// The settings as in a `--cache`.
  init(_ text: String) throws {
    self.init(root: "/c")
    try take(
      text.split(separator: ",").map { (String($0.prefix { $0 != "=" }), String($0.drop { $0 != "=" }.dropFirst())) })
  }
}

@Suite struct FolderSettingsTests {
  @Test("A folder's settings are taken from among those of the policy")
  func parsing() throws {
    let folder = try FolderSettings("ttl=1d,root=/a%2Cb%25,unit=marker=X,exclude=*.c%2B%2B+tmp/,sweeps=use")
    #expect(folder.root == "/a,b%" && folder.unit == .marker("X") && folder.excluded == ["*.c++", "tmp/"])
    #expect(folder.sweeps == .use && folder.kernel == .auto && folder.adoptEveryMilliseconds == nil)
    #expect(try FolderSettings("exclude=a,exclude=b+c").excluded == ["a", "b", "c"])
  }

  @Test(
    "A wrong setting of a folder is refused by its name",
    arguments: [
      "unit=depth=0", "unit=marker=a/b", "unit=dir", "grace=soon", "adopt-every=0s", "kernel=yes", "dry-run=1",
      "root=/b",
    ])
  func refusals(text: String) {
    let error = #expect(throws: FolderSettings.Problem.self) { try FolderSettings("root=/a," + text) }
    #expect(error?.field == String(text.prefix { $0 != "=" }))
  }

  @Test("A file's last use follows from its times and from the mount")
  func times() {
    let read = FileTimes(modified: 5, accessed: 20, changed: 9, isReadSinceChange: true)
    #expect([.always, .daily, .never].map(read.lastUse) == [20, 20 + FileTimes.dayMilliseconds, nil])
    #expect(FileTimes(modified: 5, accessed: 5, changed: 9).lastUse(.daily) == 5)
    #expect(FileTimes(modified: 900, accessed: 4, changed: 4).written == 4, "dated ahead, at 4")
  }

  @Test("Files are in the order of a walk by listing, name or inode, and not by chance")
  func order() {
    var generator = SeededGenerator(seed: 1)
    let (names, inodes) = ((0..<64).shuffled(using: &generator), (0..<64).shuffled(using: &generator))
    func isFollowed(_ times: [Int]) -> Bool {
      var order = WalkOrder()
      order.add((0..<64).map { .init(name: [UInt8(names[$0])], inode: UInt64(inodes[$0]), time: Int64(times[$0])) })
      return order.isFollowed
    }
    #expect([Array(0..<64), names, inodes].allSatisfy(isFollowed))
    #expect(!(0..<200).contains { _ in isFollowed((0..<64).shuffled(using: &generator)) })
  }
}

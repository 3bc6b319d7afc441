import FolderCore
import Primitives
import Testing

/// A folder whose events go through the filter, on a virtual clock. Folder 0 is the root.
private struct Site {
  struct File: Hashable {
    var folder: Int32
    var name: Int
  }

  var filter = SweepFilter(quietMilliseconds: 600_000)
  var now: Int64 = 0
  /// In the order of a listing.
  var files: [File]
  var uses: [Bytes] = []
  /// Whether each folder is one entry.
  var hasDirectories = false
  var isFlatInOrder = true

  init(folders: Int32, filesEach: Int) {
    files = (1...folders).flatMap { folder in (0..<filesEach).map { File(folder: folder, name: $0) } }
  }

  var extent: SweepFilter.Extent {
    SweepFilter.Extent(files: files.count, entries: hasDirectories ? Int(files.last!.folder) : files.count)
  }

  func entry(_ file: File) -> Bytes { Bytes(hasDirectories ? "\(file.folder)" : "\(file.folder)/\(file.name)") }

  mutating func list(_ folder: Int32) { filter.listed(folder, isRoot: folder == 0, extent, at: now, uses: &uses) }

  mutating func touch(_ file: File, _ kind: FileTimes.Touch = .access, after pause: Int64 = 1) {
    now += pause
    let touch = SweepFilter.Touch(
      folder: file.folder, folderPath: Array("\(file.folder)".utf8), path: Bytes("\(file.folder)/\(file.name)"),
      entry: entry(file), kind: kind)
    filter.touched(touch, extent, at: now, uses: &uses) { [isFlatInOrder] _ in isFlatInOrder }
  }

  /// Lists each folder, and touches its files. `between` runs after each file.
  mutating func sweep(_ kind: FileTimes.Touch = .access, pause: Int64 = 1, between: (inout Site) -> Void = { _ in }) {
    list(0)
    var current: Int32 = 0
    for file in files {
      if file.folder != current { list(file.folder) }
      current = file.folder
      touch(file, kind, after: pause)
      between(&self)
    }
  }

  mutating func diskUsage() { for folder in 0...files.last!.folder { list(folder) } }

  /// Lets time pass, and returns the entries that have counted as used since the last call.
  mutating func used(after pause: Int64 = 601_000) -> Set<Bytes> {
    now += pause
    filter.pass(now, uses: &uses)
    defer { uses = [] }
    return Set(uses)
  }
}

@Suite struct SweepFilterTests {
  @Test("Without a listing, a touch is a use at once")
  func plainUse() {
    var site = Site(folders: 8, filesEach: 4)
    for file in site.files { site.touch(file) }
    #expect(site.used(after: 0).count == 32)
    #expect(site.filter.sweeps.isEmpty)
  }

  @Test("A backup or a chown is not a use", arguments: FileTimes.Touch.allCases, [(1, 40), (40, 1), (300, 50)])
  func sweep(kind: FileTimes.Touch, shape: (Int32, Int)) {
    var site = Site(folders: shape.0, filesEach: shape.1)
    site.sweep(kind)
    let end = site.now
    #expect(site.used() == [])
    #expect(site.filter.sweeps.map { [$0.from, $0.until, Int64($0.files)] } == [[0, end, Int64(site.files.count)]])
  }

  @Test("Sweeps that follow each other at once are all ignored")
  func severalSweeps() {
    var site = Site(folders: 10, filesEach: 5)
    for kind in [FileTimes.Touch.change, .change, .access, .access] { site.sweep(kind) }
    #expect(site.used() == [])
  }

  @Test("An ordered read is a build unless it enters the trash, at any point", arguments: [nil, 1, 40])
  func glob(entersAfter: Int?) {
    var (site, count) = (Site(folders: 1, filesEach: 40), 0)
    site.filter.expectsTrashVisit = true
    site.sweep { site in
      count += 1
      if count == entersAfter { site.filter.enteredTrash(uses: &site.uses) }
    }
    #expect(site.used().count == (entersAfter == nil ? 40 : 0))
    #expect((site.filter.ambiguousAt != nil) == (entersAfter == nil))
  }

  @Test("Over a year, copies by every build keep the files, and nightly jobs never do", arguments: [1, 2, 3, 4, 8])
  func frequency(perDay: Int) {
    var site = Site(folders: 4, filesEach: 5)
    site.filter.dayMilliseconds = 20 * 3_600_000
    for day in 0..<Int64(365) {
      for hour in 0..<Int64(perDay) {
        site.now = day * FileTimes.dayMilliseconds + hour * 3_600_000 + day % 3 * 600_000
        site.sweep()
      }
      #expect(site.used().count == (perDay > 3 ? 20 : 0))
    }
  }

  @Test("Files that are used during a sweep stay")
  func useDuringSweep() {
    var site = Site(folders: 50, filesEach: 20)
    var (generator, wanted, count): (_, Set<Bytes>, _) = (SeededGenerator(seed: 1), [], 0)
    site.sweep { site in
      count += 1
      guard count % 5 == 0, let file = site.files.randomElement(using: &generator) else { return }
      wanted.insert(site.entry(file))
      site.touch(file)
    }
    #expect(site.used() == wanted)
  }

  @Test("A read during or after a chown is a use", arguments: [1, 45, 50])
  func otherKind(afterFiles: Int) {
    var site = Site(folders: 10, filesEach: 5)
    var count = 0
    site.sweep(.change) { site in
      count += 1
      if count == afterFiles { site.touch(site.files[0]) }
    }
    #expect(site.used() == [site.entry(site.files[0])])
  }

  @Test("A build that uses everything after du is a use", arguments: 1...20 as ClosedRange<UInt64>)
  func buildAfterListing(seed: UInt64) {
    var site = Site(folders: 30, filesEach: 1 + Int(seed % 4))
    var generator = SeededGenerator(seed: seed)
    site.diskUsage()
    for file in site.files.shuffled(using: &generator) { site.touch(file) }
    #expect(site.used().count == site.files.count)
  }

  @Test("In a flat folder, the order of the files decides")
  func flatFolder() {
    var site = Site(folders: 1, filesEach: 40)
    site.isFlatInOrder = false
    site.sweep()
    #expect(site.used().count == 40)
  }

  @Test("A few files that are read after ls show within seconds")
  func byHand() {
    var site = Site(folders: 8, filesEach: 4)
    site.diskUsage()
    site.touch(site.files[3])
    #expect(site.filter.isUndecided(site.entry(site.files[3])))
    #expect(site.used(after: 10_001) == [site.entry(site.files[3])])
    #expect(!site.filter.isUndecided(site.entry(site.files[3])))
  }

  @Test("A walk over a part of the cache is a use")
  func part() {
    var site = Site(folders: 10, filesEach: 10)
    site.diskUsage()
    for file in site.files.prefix(50) { site.touch(file) }
    #expect(site.used().count == 50)
  }

  @Test("Builds that read a little of each directory are uses, and a backup of all is not")
  func directories() {
    var site = Site(folders: 20, filesEach: 10)
    site.hasDirectories = true
    site.list(0)
    for file in site.files where file.name < 3 {
      if file.name == 0 { site.list(file.folder) }
      site.touch(file)
    }
    #expect(site.used().count == 20)
    site.sweep()
    #expect(site.used() == [])
  }

  @Test("After a large sweep that has skipped files, builds count again")
  func afterIncrementalBackup() {
    var site = Site(folders: 1_000, filesEach: 30)
    var generator = SeededGenerator(seed: 2)
    site.diskUsage()
    for file in site.files where file.name < 11 { site.touch(file) }
    #expect(site.used(after: 0) == [])
    let build = site.files.filter { $0.name >= 11 }.shuffled(using: &generator).prefix(3_000)
    for file in build { site.touch(file, after: 1_000) }
    // Uses in the last chunk of the sweep may be lost.
    #expect(site.used().count >= build.count - 128)
  }

  @Test(
    "Over a year of builds, hourly du and nightly backups, exactly the builds count", arguments: [1, 2] as [UInt64])
  func year(seed: UInt64) {
    var site = Site(folders: 64, filesEach: 3)
    var generator = SeededGenerator(seed: seed)
    for day in 0..<365 {
      for _ in 0..<(day % 7 < 5 ? 4 : 0) {
        if Bool.random(using: &generator) { site.diskUsage() }
        let build = site.files.shuffled(using: &generator).prefix(.random(in: 1...192, using: &generator))
        for file in build { site.touch(file, after: .random(in: 0...500, using: &generator)) }
        #expect(site.used(after: 3_600_000) == Set(build.map(site.entry)), "day \(day)")
      }
      site.sweep(day % 30 == 0 ? .change : .access, pause: .random(in: 0...100, using: &generator))
      #expect(site.used(after: 36_000_000) == [], "night \(day)")
    }
  }
}

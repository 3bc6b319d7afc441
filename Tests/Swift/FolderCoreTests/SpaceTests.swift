import FolderCore
import Testing

@Suite struct SpaceTests {
  private let mebibyte: Int64 = 1 << 20

  private func file(links: Int) -> FolderEntry {
    var entry = FolderEntry([1])
    (entry.diskBytes, entry.linked) = (1_000, [7: .init(links: links, sizeBytes: 1, diskBytes: 1_000)])
    return entry
  }

  private func scan(names: Int, of entry: FolderEntry, after earlier: LinkTable = LinkTable()) -> LinkTable {
    (0..<names).reduce(into: LinkTable()) { table, _ in table.add(entry, after: earlier) }
  }

  @Test("The names of a file share its blocks, and a missing name is outside unless it has gone to the trash")
  func links() {
    let (entry, all) = (file(links: 5), scan(names: 5, of: file(links: 5)))
    #expect(all.diskBytes(of: entry) == 200 && !all.isLinkedOutside(entry))
    #expect(scan(names: 4, of: entry).diskBytes(of: entry) == 250 && scan(names: 4, of: entry).isLinkedOutside(entry))
    #expect(!scan(names: 4, of: entry, after: all).isLinkedOutside(entry))
    #expect(!all.knows(file(links: 6)) && all.isLinkedOutside(file(links: 6)) && all.diskBytes(of: file(links: 6)) == 0)
  }

  @Test("The entry that is left counts the whole of a shared file, until the other one returns from the trash")
  func sharesAfterDeletion() {
    var database = file(links: 2)
    database.path = [2]
    let checkout = file(links: 2)
    var table = LinkTable()
    for _ in 1...2 {
      table = [database, checkout].reduce(into: LinkTable()) { next, entry in next.add(entry, after: table) }
    }
    #expect(table.diskBytes(of: database) == 500 && table.takeEntriesWithNewShares().isEmpty)
    table.noteDeletion(of: checkout)
    #expect(table.diskBytes(of: database) == 1_000 && !table.isLinkedOutside(database))
    #expect(table.takeEntriesWithNewShares().contains(database.path))
    #expect(table.takeEntriesWithNewShares().isEmpty)
    table.noteReturn(of: checkout)
    #expect(table.diskBytes(of: database) == 500 && table.takeEntriesWithNewShares().contains(database.path))
  }

  @Test(
    "Evictions pause only if the free space has not moved",
    arguments: [(10, 0, false), (6, 0, false), (3, 10, false), (0, 10, true), (-20, 10, false)]
      as [(Int64, Int64, Bool)])
  func gain(gained: Int64, unreleased: Int64, isStalled: Bool) {
    var release = SpaceRelease()
    release.unlinked(10 * mebibyte, freeBefore: 50 * mebibyte, freeAfter: (50 + gained) * mebibyte, at: 0)
    #expect(release.unreleasedBytes == unreleased * mebibyte && release.isStalled == isStalled)
    release.measured(freeBytes: (60 + gained) * mebibyte, at: 30_000)
    #expect(release.unreleasedBytes == 0 && !release.isStalled, "the blocks were released late")
  }

  @Test("A snapshot that stays for a week costs few rounds")
  func lastingSnapshot() {
    var (release, rounds) = (SpaceRelease(), 0)
    for now in stride(from: 0, to: 7 * FileTimes.dayMilliseconds, by: 60_000) {
      release.measured(freeBytes: mebibyte, at: now)
      guard !release.isStalled else { continue }
      release.unlinked(10 * mebibyte, freeBefore: mebibyte, freeAfter: mebibyte, at: now)
      rounds += 1
    }
    #expect(rounds == 12)
  }
}

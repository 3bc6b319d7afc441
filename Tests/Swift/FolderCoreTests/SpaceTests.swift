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

  @Test("A file that no scan has seen counts in full, for one of its entries")
  func newFile() {
    let first = file(links: 3)
    var second = FolderEntry([2])
    second.diskBytes = first.diskBytes
    second.linked = first.linked
    var table = LinkTable()
    table.claimNewFiles(of: first)
    table.claimNewFiles(of: second)
    #expect(table.diskBytes(of: first) == 1_000 && table.diskBytes(of: second) == 0)
    table.forgetClaims(of: first.path)
    table.claimNewFiles(of: second)
    #expect(table.diskBytes(of: second) == 1_000)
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
    "What the disk has not shown counts as free until it does",
    arguments: [(10, 0, false), (2, 8, false), (0, 10, true), (-20, 10, false)] as [(Int64, Int64, Bool)])
  func gain(gained: Int64, unreleased: Int64, isStalled: Bool) {
    var release = SpaceRelease()
    release.unlinked(
      10 * mebibyte, freeBefore: 50 * mebibyte, freeAfter: (50 + gained) * mebibyte, waitMilliseconds: 500, at: 0)
    #expect(release.unreleasedBytes == unreleased * mebibyte && release.isStalled == isStalled)
    release.measured(freeBytes: (60 + gained) * mebibyte, at: 300)
    #expect(release.unreleasedBytes == 0 && !release.isStalled && release.fruitlessBytes == 0)
  }

  @Test("No deletion prolongs the wait for the disk, and a writer ends the stall")
  func lastingSnapshot() {
    var release = SpaceRelease()
    for now: Int64 in [0, 400] {
      release.unlinked(mebibyte, freeBefore: 9 * mebibyte, freeAfter: 9 * mebibyte, waitMilliseconds: 500, at: now)
    }
    release.measured(freeBytes: 9 * mebibyte, at: 500)
    #expect(release.unreleasedBytes == 0 && release.isStalled && release.fruitlessBytes == 2 * mebibyte)
    release.measured(freeBytes: 7 * mebibyte, at: 600)
    #expect(!release.isStalled)
  }
}

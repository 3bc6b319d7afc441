import FolderCore
import Primitives
import Testing

@Suite struct OwnReadTests {
  private static let day = FileTimes.dayMilliseconds
  private let before = FileTimes(modified: day, accessed: 2 * day, changed: day, isReadSinceChange: true)
  private var read: OwnRead { OwnRead(inode: 7, atMilliseconds: 9 * Self.day, before: before) }

  private func times(accessed: Int64, without read: OwnRead, _ recording: FileTimes.Recording) -> FileTimes {
    var times = before
    times.accessed = accessed
    read.undo(in: &times, recording)
    return times
  }

  private func encoded(_ read: OwnRead) -> [UInt8] {
    var writer = ByteWriter()
    read.encode(of: FolderPath("a.narinfo".utf8), into: &writer)
    return writer.bytes
  }

  @Test("Leasehold's own read is taken out of a file's times, and a later read is not")
  func undo() {
    #expect(times(accessed: 9 * Self.day, without: read, .daily) == before)
    #expect(times(accessed: 9 * Self.day + 1, without: read, .always).accessed == 9 * Self.day + 1)
  }

  @Test("The read of an earlier process keeps the order of use, and under relatime may hide the reads of a day")
  func stored() throws {
    var reader = ByteReader(encoded(read))
    let stored = try OwnRead.decode(from: &reader).read
    #expect(times(accessed: 9 * Self.day, without: stored, .always) == before)
    let daily = times(accessed: 9 * Self.day, without: stored, .daily)
    #expect(daily.accessed == before.accessed)
    #expect(daily.lastUse(.daily) == 10 * Self.day)
  }

  @Test("A client's read behind Leasehold's own is noted once")
  func hiddenUse() throws {
    let used = try #require(read.followedByUse(atMilliseconds: 9 * Self.day + 5))
    #expect(times(accessed: 9 * Self.day, without: used, .daily).accessed == 9 * Self.day + 5)
    #expect(used.followedByUse(atMilliseconds: 9 * Self.day + 6) == nil)
  }

  @Test("A stored read that is cut off or has an impossible time is refused")
  func damage() {
    let whole = encoded(read)
    let absurd = encoded(OwnRead(inode: 7, atMilliseconds: .max, before: before))
    for bytes in whole.indices.map({ Array(whole[..<$0]) }) + [absurd] {
      var reader = ByteReader(bytes)
      #expect(throws: DecodingFailure.self) { try OwnRead.decode(from: &reader) }
    }
  }
}

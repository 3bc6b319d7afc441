import FolderCore
import SpaceRule
import Testing

@Suite struct CleaningTests {
  private let storedUses: [UInt8] = [76, 72, 74, 85, 1, 7, 0, 0, 0, 0, 0, 0, 0, 208, 15, 16, 26, 117, 101]

  @Test("The file with the uses of jobs keeps its format")
  func jobUses() throws {
    let uses = try #require(JobUses(decoding: storedUses))
    #expect(uses.times == [7: 1_000] && uses.encoded() == storedUses)
  }

  @Test("A file with the uses of jobs is refused if it is cut or has a wrong byte")
  func damagedJobUses() {
    for index in storedUses.indices {
      var damaged = storedUses
      damaged[index] ^= 1
      #expect(JobUses(decoding: damaged) == nil && JobUses(decoding: Array(storedUses[..<index])) == nil)
    }
  }

  @Test(
    "A limit takes the oldest entries and no more than it needs, also among equal times",
    arguments: [0, 1, 4_100, 5_000, 9_000] as [Int64])
  func order(needed: Int64) {
    var order = UseOrder()
    for number in Int64(0)..<5_000 {
      let entry = FolderEntry(Array("f\(number)".utf8), times: FileTimes(modified: 0, accessed: number % 5, changed: 0))
      order.add(UseOrder.Rank(entry), .init(folderBytes: 1))
    }
    let rank = order.lowestRank { order.gain(through: $0).folderBytes >= needed }
    let taken = min(needed, 5_000)
    #expect(order.gain(through: rank).folderBytes == taken)
    #expect(rank?.usedMilliseconds == (taken == 0 ? nil : (taken - 1) / 1_000))
  }
}

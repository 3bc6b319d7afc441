import SidecarCore
import Testing

@Suite struct RestoreMarkTests {
  private let announced = RestoreMark.awaitingList.taking(.announcement, revision: 7, at: 0)

  @Test("A size limit waits for a server that is away, but not for one that is there without a list")
  func start() {
    #expect(RestoreMark.awaitingList.holdsSizeLimit(serverSince: nil, at: 86_400_000))
    #expect(RestoreMark.awaitingList.holdsSizeLimit(serverSince: 0, at: 14_000))
    #expect(!RestoreMark.awaitingList.holdsSizeLimit(serverSince: 0, at: 15_000))
    #expect(!announced.taking(.noList, revision: 8, at: 1).holdsSizeLimit(serverSince: nil, at: 1))
  }

  @Test("A list that stalls or never ends lets the size limit go on")
  func bounds() throws {
    #expect(!announced.holdsSizeLimit(serverSince: nil, at: 60_000))
    var mark = announced
    for now in stride(from: Int64(0), through: 1_800_000, by: 30_000) {
      mark = try RestoreMark(decoding: mark.taking(.blobs, revision: 9, at: now).encoded())
      #expect(mark.holdsSizeLimit(serverSince: nil, at: now) == (now < 1_800_000))
      #expect(mark.firstList(at: now)?.revision == 7)
    }
  }

  @Test("Adoptions without an announcement belong to the first list only until they pause")
  func unannounced() {
    let mark = RestoreMark.awaitingList.taking(.blobs, revision: 7, at: 0)
    #expect(mark.firstList(at: 1) != nil)
    #expect(mark.taking(.blobs, revision: 9, at: 60_000).firstList(at: 60_000) == nil)
  }
}

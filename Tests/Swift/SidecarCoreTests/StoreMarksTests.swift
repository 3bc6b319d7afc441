import Keyspace
import Primitives
import SidecarCore
import Testing

@Suite struct StoreMarksTests {
  private let layout = StoreLayout()

  private func head(next: UInt64, at revision: Int64, appendID: UInt64 = 1) -> KeyRecord {
    KeyRecord(
      key: layout.journalHead, value: JournalHead(epoch: 1, next: next, appendID: appendID).encoded(),
      createRevision: 1, modRevision: revision, version: 1, lease: 0)
  }

  private var marks: StoreMarks {
    var marks = StoreMarks(layout: layout)
    marks.note(head(next: 10, at: 50), of: layout.journalHead, readAt: 60)
    return marks
  }

  private func verdict(on record: KeyRecord?, by marks: StoreMarks) -> StoreMarks.Verdict {
    marks.judge(record, of: layout.journalHead, against: marks[layout.journalHead])
  }

  @Test("A head that is missing, older, another one, or further back shows a restore, also after a restart")
  func restores() throws {
    for marks in [marks, try #require(StoreMarks(text: marks.text, layout: layout))] {
      #expect(verdict(on: head(next: 10, at: 50), by: marks) == .continues)
      for record in [nil, head(next: 10, at: 49), head(next: 10, at: 50, appendID: 2), head(next: 9, at: 900)] {
        #expect(verdict(on: record, by: marks) == .hasGoneBack)
      }
    }
  }

  @Test("A later head counts only if the store's history has the remembered one")
  func history() throws {
    let known = try #require(marks[layout.journalHead])
    #expect(verdict(on: head(next: 11, at: 70), by: marks) == .dependsOnHistory(known))
    #expect(marks.confirms(head(next: 10, at: 50), known))
    #expect(!marks.confirms(head(next: 4, at: 20), known))
    #expect(!marks.confirms(nil, known))
  }

  @Test("A put leaves a mark only if its transaction has succeeded, and a forgotten subscriber leaves none")
  func writes() {
    var marks = marks
    let key = layout.subscriber("me")
    let request = TransactionRequest(success: [.transaction(TransactionRequest(success: [.put(PutRequest(key, "v"))]))])
    for succeeded in [false, true] {
      let inner = TransactionResult(succeeded: succeeded, results: succeeded ? [.put(previous: nil)] : [])
      marks.note(request, TransactionResult(succeeded: true, results: [.transaction(inner)]), at: 61)
      #expect(marks[key]?.revision == (succeeded ? 61 : nil))
    }
    #expect(marks.judge(nil, of: key, against: marks[key]) == .continues)
    marks.note(nil, of: key, readAt: 62)
    #expect(marks[key] == nil)
  }

  @Test("Only another ID shows another store, and the file keeps the ID")
  func otherStores() throws {
    var marks = marks
    #expect(!marks.areOfOtherStore(thanWithID: "b"))
    marks.note(storeID: "a")
    let read = try #require(StoreMarks(text: marks.text, layout: layout))
    #expect(read.areOfOtherStore(thanWithID: "b"))
    #expect(!read.areOfOtherStore(thanWithID: "a"))
    #expect(!read.areOfOtherStore(thanWithID: nil))
  }

  @Test("A file of marks that is cut off or of a later format is not used")
  func unknownFiles() {
    for text in ["", "store-marks 1\n5 0\n", "store-marks 2\n5 0\nnone\nnone\n"] {
      #expect(StoreMarks(text: text, layout: layout) == nil)
    }
  }
}

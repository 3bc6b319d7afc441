import AdapterCore
import Primitives
import Testing

@Suite struct SurveyTests {
  private struct Store {
    var objects: [Bytes]
    var isSorted = true
    var listings = 0
    var questions = 0

    /// Answers until everything is known.
    mutating func answer(_ survey: inout ObjectSurvey) {
      while let step = survey.next() {
        switch step {
        case .list(let after):
          listings += 1
          let rest = isSorted ? objects.sorted().filter { $0 > after } : objects
          let page = rest.prefix(ObjectPage.maxKeys)
          survey.take(ObjectPage(objects: page.map(object), continuation: rest.count > page.count ? "more" : nil))
        case .ask(let keys):
          questions += keys.count
          for key in keys where objects.contains(key) { survey.take(object(key)) }
        }
      }
    }

    private func object(_ key: Bytes) -> StoredObject {
      StoredObject(key: key, sizeBytes: 1, modifiedAtMilliseconds: 0)
    }
  }

  private func key(_ number: Int) -> Bytes { Bytes(String(String(1_000_000 + number).dropFirst())) }

  @Test("Neighbours are listed a thousand at a time")
  func neighbours() {
    var store = Store(objects: (0..<5_000).map(key))
    var survey = ObjectSurvey((0..<5_000).map(key))
    store.answer(&survey)
    #expect(survey.found.count == 5_000)
    #expect(store.listings <= 6 && store.questions == 0)
  }

  @Test("Objects far apart are asked for one by one")
  func scattered() {
    var store = Store(objects: (0..<20_000).map(key))
    let wanted = stride(from: 0, to: 20_000, by: 400).map(key)
    var survey = ObjectSurvey(wanted)
    store.answer(&survey)
    #expect(Set(survey.found.keys) == Set(wanted))
    #expect(store.listings <= 2 && store.questions <= wanted.count)
  }

  @Test("Only objects that a question has not found are absent, in whatever order a store lists")
  func unsorted() {
    let all = (0..<3_000).map(key)
    var store = Store(objects: Array(all.reversed().dropLast(10)), isSorted: false)
    var survey = ObjectSurvey(all)
    store.answer(&survey)
    #expect(Set(all).subtracting(survey.found.keys) == Set(all.prefix(10)))
  }

  @Test("Nothing is asked about nothing")
  func empty() {
    var survey = ObjectSurvey([])
    let step = survey.next()
    #expect(step == nil)
  }
}

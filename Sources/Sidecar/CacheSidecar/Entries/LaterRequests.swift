import DequeModule
import SidecarCore

/// The requests of one batch that wait because an earlier one changes their entry.
///
/// A round changes an entry only once. If all its requests were planned in each round, their cost would grow with the square of
/// their number. So a round gets one of them, and twice as many after each round that has put none off.
struct LaterRequests {
  private struct Queue {
    let entry: FirstRequests.Entry
    var works: Deque<EntryWork> = []
    var portion: Int = 1

    /// Uploads that follow each other become one. A report that repeats the one before needs no commit, and counts as a hit.
    mutating func next() -> EntryWork? {
      guard var work = works.popFirst() else { return nil }
      guard var upload = work.request.upload else { return work }
      var completions: [EntryCompletion?] = [work.completion]
      while let later = works.first, let laterUpload = later.request.upload {
        let merged: EntryRegistration = upload.followed(by: laterUpload)
        if merged == upload { break }
        upload = merged
        completions.append(later.completion)
        works.removeFirst()
      }
      work.request = .register(upload)
      work.completion = { [completions] result in for completion in completions { completion?(result) } }
      return work
    }
  }

  private var queues: [Queue] = []

  /// Takes the requests that a round has put off, and returns those for the next round.
  mutating func nextRound(after putOff: [EntryWork]) -> [EntryWork] {
    if queues.isEmpty, putOff.isEmpty { return [] }
    var places: [FirstRequests.Entry: Int] = [:]
    for place in queues.indices { places[queues[place].entry] = place }
    for work in putOff.reversed() {
      let entry = FirstRequests.Entry(of: work)
      let place: Int = places[entry] ?? queues.count
      if place == queues.count { queues.append(Queue(entry: entry)) }
      places[entry] = place
      queues[place].works.prepend(work)
      queues[place].portion = 1
    }
    var round: [EntryWork] = []
    for place in queues.indices {
      for _ in 0..<queues[place].portion {
        guard let work = queues[place].next() else { break }
        round.append(work)
      }
      queues[place].portion *= 2
    }
    queues.removeAll { $0.works.isEmpty }
    return round
  }
}

import ClusterNode
import LogStorage
import Primitives
import TestSupport
import Testing

@Suite struct MailboxTests {
  private static let rounds = 5_000

  @Test("Quiet posts are received once their producer has finished")
  func quietPosts() async {
    await exchange { mailbox, round in
      let isOwed = mailbox.postQuietly(3 * round)
      let isOwedAgain = mailbox.postQuietly(3 * round + 1)
      // In every other round, another producer posts without delay.
      if round % 2 == 0 { mailbox.post(3 * round + 2) } else if mailbox.postQuietly(3 * round + 2) { mailbox.wake() }
      if isOwed || isOwedAgain { mailbox.wake() }
    }
  }

  @Test("Lazy posts wake an eager consumer, and are received with the next post by any other")
  func lazyPosts() async {
    await exchange(isEager: { $0 % 2 == 0 }) { mailbox, round in
      mailbox.postLazily(3 * round)
      mailbox.postLazily(3 * round + 1)
      if round % 2 == 0 { mailbox.postLazily(3 * round + 2) } else { mailbox.post(3 * round + 2) }
    }
  }

  /// In each round, `post` posts the next three numbers, and waits until the consumer has received them. The consumer
  /// sleeps for an hour unless it is woken. So a single lost wake-up makes the test fail when its patience ends.
  private func exchange(
    isEager: @escaping @Sendable (_ round: Int) -> Bool = { _ in true },
    post: @escaping @Sendable (Mailbox<Int>, _ round: Int) -> Void
  ) async {
    let mailbox = Mailbox<Int>()
    let heard = Mailbox<Int>()
    let hour: Int64 = 3_600_000
    let consumer = DedicatedThread(name: "consumer") {
      var expected = 0
      while expected < 3 * Self.rounds {
        let end = MonotonicTime.now.advanced(byMilliseconds: hour)
        for number in mailbox.takeAll(until: end, spare: [], isEager: isEager(expected / 3)) {
          precondition(number == expected, "\(number) came where \(expected) was due")
          expected += 1
        }
        if expected % 3 == 0 { heard.post(expected) }
      }
    }
    // On a thread of its own, because it blocks, and the tests share few threads.
    let (lostRounds, lost) = AsyncStream.makeStream(of: Int.self)
    let producer = DedicatedThread(name: "producer") {
      defer { lost.finish() }
      for round in 0..<Self.rounds {
        post(mailbox, round)
        let limit = MonotonicTime.now.advanced(byMilliseconds: patience.components.seconds * 1_000)
        if heard.takeAll(until: limit, spare: []) != [3 * (round + 1)] {
          lost.yield(round)
          return
        }
      }
    }
    var isComplete = true
    for await round in lostRounds {
      Issue.record("the posts of round \(round) were not received")
      isComplete = false
    }
    producer.join()
    if isComplete { consumer.join() }
  }
}

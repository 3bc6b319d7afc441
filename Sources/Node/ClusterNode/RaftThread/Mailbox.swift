import DequeModule
import Glibc
import Primitives

/// A queue with many producers and one consumer thread. The consumer sleeps until there is an element or a deadline has
/// passed, then takes all elements at once. Producers wake it only when it sleeps.
package final class Mailbox<Element: Sendable>: @unchecked Sendable {
  // The lock guards the variables; the pointers live as long as the object.
  private let lock: UnsafeMutablePointer<pthread_mutex_t>
  private let arrival: UnsafeMutablePointer<pthread_cond_t>
  private var elements: Deque<Element> = []
  private var sleeping = false
  /// While the consumer sleeps, elements posted lazily wake it too.
  private var isEager = true
  /// A producer has posted quietly and will call `wake`.
  private var isWakeOwed = false

  package init() {
    lock = .allocate(capacity: 1)
    arrival = .allocate(capacity: 1)
    pthread_mutex_init(lock, nil)
    var attributes = pthread_condattr_t()
    pthread_condattr_init(&attributes)
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    pthread_cond_init(arrival, &attributes)
    pthread_condattr_destroy(&attributes)
  }

  deinit {
    pthread_cond_destroy(arrival)
    pthread_mutex_destroy(lock)
    arrival.deallocate()
    lock.deallocate()
  }

  package func post(_ element: consuming Element) { post(element, isLazy: false) }

  /// Posts an element that wakes a sleeping consumer only if the consumer is eager (`takeAll`). Otherwise the consumer
  /// finds it when it wakes up for another reason.
  package func postLazily(_ element: consuming Element) { post(element, isLazy: true) }

  private func post(_ element: consuming Element, isLazy: Bool) {
    pthread_mutex_lock(lock)
    elements.append(element)
    let wake = sleeping && (isEager || !isLazy)
    if wake { sleeping = false }
    pthread_mutex_unlock(lock)
    if wake { pthread_cond_signal(arrival) }
  }

  /// Posts without waking a sleeping consumer, for producers that have more to post at once.
  /// - Returns: whether the producer has to call `wake` when it has finished; no other producer will.
  package func postQuietly(_ element: consuming Element) -> Bool {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    elements.append(element)
    guard sleeping, !isWakeOwed else { return false }
    isWakeOwed = true
    return true
  }

  package func wake() {
    pthread_mutex_lock(lock)
    let wake = sleeping
    sleeping = false
    isWakeOwed = false
    pthread_mutex_unlock(lock)
    if wake { pthread_cond_signal(arrival) }
  }

  /// Returns everything posted so far, in order. Waits for the first element, at most until `deadline` on the monotonic
  /// clock. `spare` is an emptied queue whose storage the mailbox reuses, so that a busy loop does not allocate.
  /// - Parameter isEager: whether to wake up for elements that are posted lazily.
  package func takeAll(
    until deadline: MonotonicTime, spare: consuming Deque<Element>, isEager: Bool = true
  ) -> Deque<Element> {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    self.isEager = isEager
    while elements.isEmpty {
      sleeping = true
      var moment = deadline.timespec
      if pthread_cond_timedwait(arrival, lock, &moment) == ETIMEDOUT { break }
    }
    sleeping = false
    let taken = elements
    elements = spare
    return taken
  }
}

extension MonotonicTime {
  package static var now: MonotonicTime {
    var moment = Glibc.timespec()
    clock_gettime(CLOCK_MONOTONIC, &moment)
    return MonotonicTime(nanoseconds: Int64(moment.tv_sec) * 1_000_000_000 + Int64(moment.tv_nsec))
  }

  fileprivate var timespec: Glibc.timespec {
    Glibc.timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
  }
}

import Glibc

/// The processor time that the calling thread has used in its life. It does not advance while the thread is suspended.
enum ThreadTime {
  static var nanoseconds: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
  }
}

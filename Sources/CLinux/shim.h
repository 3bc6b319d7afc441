#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

// What Linux offers only through a variadic function, which Swift does not see.

/// The calling process gets `number` when the thread that has made it ends. Kept by exec. 0, or -1 and errno.
static inline int leasehold_signal_at_parent_death(int number) { return prctl(PR_SET_PDEATHSIG, number, 0, 0, 0); }

/// Descendants whose parents end become children of the calling process. 0, or -1 and errno.
static inline int leasehold_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); }

/// Names the calling thread, in at most 15 bytes; more are cut off. 0, or -1 and errno.
static inline int leasehold_name_thread(const char *name) { return prctl(PR_SET_NAME, name, 0, 0, 0); }

/// Writes the changed pages in this part of a file to the disk and waits for them, which does not make them durable:
/// sync_file_range with its three flags. 0, or -1 and errno.
static inline int leasehold_write_back(int descriptor, long offset, long count) {
  return (int)syscall(SYS_sync_file_range, descriptor, offset, count, 1 | 2 | 4);
}

/// Changes how long the calling thread runs before others get their turn, if it has an ordinary policy (not `chrt --fifo`).
/// Threads that it starts do not inherit that. Kernels before 6.12 ignore the time. 0, or -1 and errno.
static inline int leasehold_set_turn(unsigned long long nanoseconds) {
  struct {
    unsigned int size, policy;
    unsigned long long flags;
    int nice;
    unsigned int priority;
    unsigned long long runtime, deadline, period;
  } attributes;
  if (syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0) return -1;
  if (attributes.policy != 0 && attributes.policy != 3) return 0;
  attributes.size = sizeof attributes;
  attributes.flags = 1;  // SCHED_FLAG_RESET_ON_FORK
  attributes.runtime = nanoseconds;
  attributes.deadline = attributes.period = 0;
  return (int)syscall(SYS_sched_setattr, 0, &attributes, 0);
}

/// Allocates blocks for this part of a file, also behind its end, and leaves its size as it is: fallocate with
/// FALLOC_FL_KEEP_SIZE. 0, or -1 and errno.
static inline int leasehold_reserve(int descriptor, long offset, long count) {
  return (int)syscall(SYS_fallocate, descriptor, 1, offset, count);
}

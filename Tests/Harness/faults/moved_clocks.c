// LD_PRELOAD library that lets days pass at once. MOVED_CLOCKS names a file with a number of seconds, which may grow while the
// program runs. All clocks that count real time are ahead by that much. A wait that has begun keeps its length.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *shared_seconds;

__attribute__((constructor)) static void open_file(void) {
  int file = open(getenv("MOVED_CLOCKS"), O_RDONLY);
  shared_seconds = mmap(NULL, sizeof *shared_seconds, PROT_READ, MAP_SHARED, file, 0);
  if (shared_seconds == MAP_FAILED) abort();
  close(file);
}

static int64_t ahead_seconds(void) { return shared_seconds ? *shared_seconds : 0; }

// The kernel takes a deadline of zero for none, and refuses a negative one.
static struct timespec for_kernel(struct timespec deadline) {
  deadline.tv_sec -= ahead_seconds();
  if (deadline.tv_sec < 1) deadline.tv_sec = 1;
  return deadline;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = (int)syscall(SYS_clock_gettime, clock, time);
  int counts_work = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (result == 0 && !counts_work) time->tv_sec += ahead_seconds();
  return result;
}

int gettimeofday(struct timeval *time, void *zone) {
  int result = (int)syscall(SYS_gettimeofday, time, zone);
  if (result == 0) time->tv_sec += ahead_seconds();
  return result;
}

int timerfd_settime(int descriptor, int flags, const struct itimerspec *new, struct itimerspec *old) {
  struct itimerspec timer = *new;
  int is_armed = timer.it_value.tv_sec != 0 || timer.it_value.tv_nsec != 0;
  if (is_armed && (flags & TFD_TIMER_ABSTIME)) timer.it_value = for_kernel(timer.it_value);
  return (int)syscall(SYS_timerfd_settime, descriptor, flags, &timer, old);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  static int (*next)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);
  if (!next) next = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
  struct timespec real = for_kernel(*deadline);
  return next(condition, mutex, &real);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
  static int (*next)(sem_t *, const struct timespec *);
  if (!next) next = dlsym(RTLD_NEXT, "sem_timedwait");
  struct timespec real = for_kernel(*deadline);
  return next(semaphore, &real);
}

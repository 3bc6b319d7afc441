// LD_PRELOAD library for a machine whose wall clock is wrong for a while. Unlike with libfaketime, the files of that while keep
// their wrong times afterwards. WRONG_CLOCK names a file with a `struct span`, which may change while the program runs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile struct span {
  int64_t from_nanoseconds, until_nanoseconds, error_seconds;
} *span;

__attribute__((constructor)) static void open_span(void) {
  int file = open(getenv("WRONG_CLOCK"), O_RDONLY);
  span = mmap(NULL, sizeof *span, PROT_READ, MAP_SHARED, file, 0);
  if (span == MAP_FAILED) abort();
  close(file);
}

static int64_t error_at(const struct timespec *time) {
  int64_t nanoseconds = time->tv_sec * 1000000000LL + time->tv_nsec;
  return span && span->from_nanoseconds <= nanoseconds && nanoseconds < span->until_nanoseconds ? span->error_seconds : 0;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = (int)syscall(SYS_clock_gettime, clock, time);
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += error_at(time);
  return result;
}

int fstatat(int folder, const char *name, struct stat *status, int flags) {
  if (syscall(SYS_newfstatat, folder, name, status, flags) != 0) return -1;
  status->st_atim.tv_sec += error_at(&status->st_atim);
  status->st_mtim.tv_sec += error_at(&status->st_mtim);
  status->st_ctim.tv_sec += error_at(&status->st_ctim);
  return 0;
}

int fstat(int file, struct stat *status) { return fstatat(file, "", status, AT_EMPTY_PATH); }
int stat(const char *path, struct stat *status) { return fstatat(AT_FDCWD, path, status, 0); }

// The kernel waits by the real clock. A deadline may have been computed before a step, so its size tells which clock it is of.
static struct timespec real_deadline(struct timespec deadline) {
  int64_t error = span ? span->error_seconds : 0, ahead = deadline.tv_sec - time(NULL);
  if (llabs(ahead - error) < llabs(error) / 2) deadline.tv_sec -= error;
  return deadline;
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
  struct timespec real = real_deadline(*deadline);
  return sem_clockwait(semaphore, CLOCK_REALTIME, &real);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  __typeof__(pthread_cond_timedwait) *next = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
  struct timespec real = real_deadline(*deadline);
  return next(condition, mutex, &real);
}

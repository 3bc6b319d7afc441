// Makes inotify report the opens of folders with O_PATH, as Linux did before 6.10.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

int openat(int folder, const char *name, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  int opened = syscall(SYS_openat, folder, name, flags & O_DIRECTORY ? flags & ~O_PATH : flags, mode);
  // O_PATH needs no permission to read, on any kernel.
  return opened < 0 && errno == EACCES ? syscall(SYS_openat, folder, name, flags, mode) : opened;
}

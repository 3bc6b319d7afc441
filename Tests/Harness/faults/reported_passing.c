// Makes inotify report the opens of folders with O_PATH, as Linux did before 6.10.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

int openat(int folder, const char *name, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  return syscall(SYS_openat, folder, name, flags & O_DIRECTORY ? flags & ~O_PATH : flags, mode);
}

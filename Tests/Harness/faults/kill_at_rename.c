// Kills the process after it has moved KILL_AT paths of a cache away.
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int renameat(int from, const char *name, int to, const char *new_name) {
  static int count;
  int result = syscall(SYS_renameat2, from, name, to, new_name, 0);
  if (result == 0 && from != to && __sync_add_and_fetch(&count, 1) == atoi(getenv("KILL_AT"))) kill(getpid(), SIGKILL);
  return result;
}

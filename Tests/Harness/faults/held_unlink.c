// Lets each deletion of a file wait while the folder $HELD_UNLINK exists, and shows that by a folder "waiting" in it.
// A server can still replace its socket.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int unlinkat(int folder, const char *path, int flags) {
  const char *gate = getenv("HELD_UNLINK");
  if (gate && !strstr(path, ".sock")) {
    char sign[PATH_MAX];
    snprintf(sign, sizeof sign, "%s/waiting", gate);
    mkdir(sign, 0700);
    while (access(gate, F_OK) == 0) usleep(10000);
  }
  return syscall(SYS_unlinkat, folder, path, flags);
}

int unlink(const char *path) { return unlinkat(AT_FDCWD, path, 0); }

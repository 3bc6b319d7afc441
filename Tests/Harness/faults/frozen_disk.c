// LD_PRELOAD library of a disk that has stopped: while the file $FROZEN exists, fdatasync does not return. The thread
// waits in the state of an uninterruptible sleep, as the kernel's own waits for a disk do: vfork suspends the caller
// like this until the child has ended.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

int fdatasync(int descriptor) {
  static int (*real)(int);
  if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
  const char *frozen = getenv("FROZEN");
  if (access(frozen, F_OK) == 0) {
    pid_t caller = getpid(), child = vfork();
    if (child == 0) {
      struct timespec pause = {0, 10000000};
      while (access(frozen, F_OK) == 0 && getppid() == caller) nanosleep(&pause, NULL);
      _exit(0);
    }
    waitpid(child, NULL, 0);
  }
  return real(descriptor);
}

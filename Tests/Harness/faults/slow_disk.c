// LD_PRELOAD library: each fdatasync takes 50 ms longer, as it may on a busy disk.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>

int fdatasync(int descriptor) {
  static int (*next)(int);
  if (!next) next = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
  usleep(50000);
  return next(descriptor);
}

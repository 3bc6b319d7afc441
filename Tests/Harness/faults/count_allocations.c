// Prints the number of calls of malloc when the process ends.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>

static long count;

void *malloc(size_t size) {
  static void *(*next)(size_t);
  if (!next) next = dlsym(RTLD_NEXT, "malloc");
  __sync_add_and_fetch(&count, 1);
  return next(size);
}

__attribute__((destructor)) static void report(void) { dprintf(2, "allocations %ld\n", count); }

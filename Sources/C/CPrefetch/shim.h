#include <stddef.h>
#include <stdint.h>

// The processor's own instruction to load memory ahead, which Swift has no name for.

/// Begins to load `count` bytes into the processor's cache and does not wait for them. Any address is allowed.
static inline void leasehold_prefetch(const void *bytes, size_t count) {
  const uintptr_t line = 64, end = (uintptr_t)bytes + count;
  for (uintptr_t next = (uintptr_t)bytes & ~(line - 1); next < end; next += line) __builtin_prefetch((const void *)next);
}

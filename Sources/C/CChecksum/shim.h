#include <stddef.h>
#include <stdint.h>
#include <string.h>

// The processor's own instruction for CRC-32C, which Swift has no name for.

#if defined(__x86_64__)
#include <cpuid.h>

static inline int leasehold_has_crc32c(void) {
  unsigned a, b, c, d;
  return __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2) != 0;
}

/// Of `count` bytes, continued from `crc`, which is inverted before and after by the caller.
static inline uint32_t leasehold_crc32c(uint32_t crc, const void *bytes, size_t count) {
  const unsigned char *next = (const unsigned char *)bytes;
  uint64_t wide = crc;
  for (; count >= 8; count -= 8, next += 8) {
    uint64_t word;
    memcpy(&word, next, 8);
    __asm__("crc32q %1, %0" : "+r"(wide) : "rm"(word));
  }
  crc = (uint32_t)wide;
  for (; count > 0; count--, next++) __asm__("crc32b %1, %0" : "+r"(crc) : "rm"(*next));
  return crc;
}
#else
static inline int leasehold_has_crc32c(void) { return 0; }
static inline uint32_t leasehold_crc32c(uint32_t crc, const void *bytes, size_t count) { return crc; }
#endif

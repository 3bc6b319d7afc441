// What the thread sanitizer must know of Swift's runtime. The toolchain's libraries for Linux are not instrumented: without this
// every lock that a thread had to wait for, and every object that another thread has let go, looks like a data race.
// It is linked into the program.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

void __tsan_acquire(void *address);
void __tsan_release(void *address);

// The function of the library that the one here stands before. Libraries call it before any constructor of the program.
#define ORIGINAL(type, name)                    \
  static __typeof__((type)0) original;          \
  if (!original) original = (type)dlsym(RTLD_NEXT, name)

// ---- references: who frees or changes an object, because nobody else holds it, comes after all who have let it go ----

size_t swift_retainCount(void *object);

static void let_go(void *object, uint32_t count) {
  // Neither null nor an object that is never freed.
  if ((intptr_t)object <= 0) return;
  __tsan_release(object);
  if (swift_retainCount(object) <= count) __tsan_acquire(object);
}

void swift_release(void *object) {
  ORIGINAL(void (*)(void *), "swift_release");
  let_go(object, 1);
  original(object);
}

void swift_release_n(void *object, uint32_t count) {
  ORIGINAL(void (*)(void *, uint32_t), "swift_release_n");
  let_go(object, count);
  original(object, count);
}

#define UNIQUE(name)                                                         \
  bool name(void *object) {                                                  \
    ORIGINAL(bool (*)(void *), #name);                                       \
    bool is_unique = original(object);                                       \
    if (is_unique) __tsan_acquire(object);                                   \
    return is_unique;                                                        \
  }
UNIQUE(swift_isUniquelyReferenced_native)
UNIQUE(swift_isUniquelyReferenced_nonNull_native)
UNIQUE(swift_isUniquelyReferencedNonObjC)
UNIQUE(swift_isUniquelyReferencedNonObjC_nonNull)

#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

// isKnownUniquelyReferenced(_:)
SWIFT bool known_unique(void **object, void *type) __asm__("$ss25isKnownUniquelyReferencedySbxzRlzClF");

SWIFT bool known_unique(void **object, void *type) {
  ORIGINAL(SWIFT bool (*)(void **, void *), "$ss25isKnownUniquelyReferencedySbxzRlzClF");
  bool is_unique = original(object, type);
  if (is_unique) __tsan_acquire(*object);
  return is_unique;
}

// ---- Mutex: the program itself locks a free one, with an atomic that the sanitizer sees; the library does the waiting ----

SWIFT void lock_slow(uint32_t thread, SELF void *mutex) __asm__("$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF");
SWIFT bool try_lock_slow(SELF void *mutex) __asm__("$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF");
SWIFT void unlock_slow(SELF void *mutex) __asm__("$s15Synchronization12_MutexHandleV11_unlockSlowyyF");

SWIFT void lock_slow(uint32_t thread, SELF void *mutex) {
  ORIGINAL(SWIFT void (*)(uint32_t, SELF void *), "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF");
  original(thread, mutex);
  __tsan_acquire(mutex);
}

SWIFT bool try_lock_slow(SELF void *mutex) {
  ORIGINAL(SWIFT bool (*)(SELF void *), "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF");
  bool is_taken = original(mutex);
  if (is_taken) __tsan_acquire(mutex);
  return is_taken;
}

SWIFT void unlock_slow(SELF void *mutex) {
  ORIGINAL(SWIFT void (*)(SELF void *), "$s15Synchronization12_MutexHandleV11_unlockSlowyyF");
  __tsan_release(mutex);
  original(mutex);
}

// ---- tasks: the concurrency library reports them when it is told that there is a sanitizer -------------------------------

extern uint8_t _swift_tsan_enabled;
extern void (*_swift_tsan_acquire)(void *address);
extern void (*_swift_tsan_release)(void *address);

__attribute__((constructor)) static void prepare(void) {
  _swift_tsan_acquire = __tsan_acquire;
  _swift_tsan_release = __tsan_release;
  _swift_tsan_enabled = 1;
}

// A task whose continuation is resumed before it has begun to wait goes on at once, and the library does not report that.
// The task's next step is to free the frame of the wait.
SWIFT void *swift_task_getCurrent(void);

SWIFT void swift_task_dealloc(void *frame) {
  ORIGINAL(SWIFT void (*)(void *), "swift_task_dealloc");
  void *task = swift_task_getCurrent();
  if (task) __tsan_acquire(task);
  original(frame);
}

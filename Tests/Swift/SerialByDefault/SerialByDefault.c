// A plain `swift test` would start all tests at once, and those that compute would make those with time limits late. So one
// test runs at a time, unless the caller has set another number, as Tests/run does.
#include <stdlib.h>

__attribute__((constructor)) static void run_tests_serially(void) {
  setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}

// Sets a variable before main, as libfaketime does. The environment then moves away from the arguments.
#include <stdlib.h>

__attribute__((constructor)) static void set_variable(void) { setenv("SET_BEFORE_MAIN", "1", 1); }

// Reports one processor. With taskset alone, libdispatch would still allow a thread for each processor of the machine.
#include <unistd.h>

long __sysconf(int name);

long sysconf(int name) {
  if (name == _SC_NPROCESSORS_CONF || name == _SC_NPROCESSORS_ONLN) return 1;
  return __sysconf(name);
}

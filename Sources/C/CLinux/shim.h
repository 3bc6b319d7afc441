#include <errno.h>
#include <linux/stat.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

// What Linux offers only through a variadic function, which Swift does not see.

/// The calling process gets `number` when the thread that has made it ends. Kept by exec. 0, or -1 and errno.
static inline int leasehold_signal_at_parent_death(int number) { return prctl(PR_SET_PDEATHSIG, number, 0, 0, 0); }

/// Descendants whose parents end become children of the calling process. 0, or -1 and errno.
static inline int leasehold_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); }

/// Names the calling thread, in at most 15 bytes; more are cut off. 0, or -1 and errno.
static inline int leasehold_name_thread(const char *name) { return prctl(PR_SET_NAME, name, 0, 0, 0); }

/// Writes the changed pages in this part of a file to the disk and waits for them, which does not make them durable:
/// sync_file_range with its three flags. 0, or -1 and errno.
static inline int leasehold_write_back(int descriptor, long offset, long count) {
  return (int)syscall(SYS_sync_file_range, descriptor, offset, count, 1 | 2 | 4);
}

/// Reads what a copy of a file cannot have: its inode's number and the time of its creation, which is 0 on file systems
/// that do not record it. 0, or -1 and errno.
static inline int leasehold_file_birth(const char *path, unsigned long long *inode, unsigned long long *nanoseconds) {
  struct statx status;
  if (syscall(SYS_statx, -100 /* AT_FDCWD */, path, 0, STATX_INO | STATX_BTIME, &status) != 0) return -1;
  *inode = status.stx_ino;
  *nanoseconds = status.stx_mask & STATX_BTIME ? status.stx_btime.tv_sec * 1000000000ULL + status.stx_btime.tv_nsec : 0;
  return 0;
}

/// The C library's `open`, in a program that is linked with `--wrap=open`. No other program may call this.
static inline int leasehold_unwrapped_open(const char *path, int flags, unsigned mode) {
  extern int __real_open(const char *, int, ...) __attribute__((weak));
  return __real_open(path, flags, mode);
}

/// The program's arguments where the kernel has put them, followed by NULL. NULL if they are not there.
static inline char **leasehold_arguments(void) {
  extern void *__libc_stack_end;
  extern char *program_invocation_name;
  char **arguments = (char **)__libc_stack_end + 1;
  return arguments[0] == program_invocation_name ? arguments : NULL;
}

/// Allocates blocks for this part of a file, also behind its end, and leaves its size as it is: fallocate with
/// FALLOC_FL_KEEP_SIZE. 0, or -1 and errno.
static inline int leasehold_reserve(int descriptor, long offset, long count) {
  return (int)syscall(SYS_fallocate, descriptor, 1, offset, count);
}

/// The user of the process at the other end of a Unix socket, or -1. With <sys/socket.h> in this module, Swift would
/// not find that header's constants in Glibc.
static inline long leasehold_peer_user(int socket) {
  unsigned int credentials[3];
  unsigned int bytes = sizeof credentials;
  long result = syscall(SYS_getsockopt, socket, 1 /* SOL_SOCKET */, 17 /* SO_PEERCRED */, credentials, &bytes);
  return result == 0 ? (long)credentials[1] : -1;
}

// Swift has no fork, because its runtime cannot be used in the child if the parent has several threads.

/// Only for a process with one thread.
static inline int leasehold_fork(void) { return fork(); }

/// Starts a program as `env` does, with these signals ignored and blocked. It is killed when the calling thread ends. If it cannot
/// be executed, the child writes errno as one byte to `failures`. The child's ID, or -1 and errno.
static inline int leasehold_start_program(char *const *arguments, const sigset_t *ignored, const sigset_t *blocked, int failures) {
  sigset_t all, own;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &own);
  int child = fork();
  if (child == 0) {
    for (int number = 1; number < NSIG; number++) signal(number, sigismember(ignored, number) == 1 ? SIG_IGN : SIG_DFL);
    leasehold_signal_at_parent_death(SIGKILL);
    sigprocmask(SIG_SETMASK, blocked, NULL);
    execvp(arguments[0], arguments);
    unsigned char code = (unsigned char)errno;
    _exit(write(failures, &code, 1) == 1 ? 126 : 127);
  }
  pthread_sigmask(SIG_SETMASK, &own, NULL);
  return child;
}

/// Starts a process that only writes the number of each signal that it gets as one byte to `reports`. It is killed when the calling
/// thread ends. The child's ID, or -1 and errno.
static inline int leasehold_start_signal_witness(int reports) {
  sigset_t all, own;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &own);
  int parent = getpid(), child = fork();
  if (child == 0) {
    leasehold_signal_at_parent_death(SIGKILL);
    // `pkill leasehold` must not look like a signal to the whole group.
    leasehold_name_thread("signal-witness");
    while (getppid() == parent) {
      int number = sigwaitinfo(&all, NULL);
      unsigned char byte = (unsigned char)number;
      if (number > 0 && write(reports, &byte, 1) != 1) break;
    }
    _exit(0);
  }
  pthread_sigmask(SIG_SETMASK, &own, NULL);
  return child;
}

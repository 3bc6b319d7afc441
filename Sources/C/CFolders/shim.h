#include <linux/stat.h>
#include <sys/inotify.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

// What a janitor needs of Linux, and the C library offers only to GNU sources.

/// Renames unless the new name exists: renameat2 with RENAME_NOREPLACE. 0, or -1 and errno.
static inline int leasehold_rename_new(int from, const char *name, int to, const char *new_name) {
  return (int)syscall(SYS_renameat2, from, name, to, new_name, 1);
}

/// Whether something is mounted at this name, also a folder of the same disk. 0 on kernels before 5.8.
static inline int leasehold_is_mount(int folder, const char *name) {
  struct statx status;
  int flags = 0x100 /* AT_SYMLINK_NOFOLLOW */ | 0x800 /* AT_NO_AUTOMOUNT */ | 0x4000 /* AT_STATX_DONT_SYNC */;
  return syscall(SYS_statx, folder, name, flags, 0, &status) == 0 && (status.stx_attributes & 0x2000) != 0;
}

static inline unsigned long long leasehold_device(unsigned int high, unsigned int low) { return makedev(high, low); }

/// Reads device and inode of what a link leads to, without asking a file server, which may hang. 0, or -1 and errno.
static inline int leasehold_identity(int folder, const char *name, unsigned long long *device, unsigned long long *inode) {
  struct statx status;
  if (syscall(SYS_statx, folder, name, 0x4000 /* AT_STATX_DONT_SYNC */, STATX_INO, &status) != 0) return -1;
  *device = makedev(status.stx_dev_major, status.stx_dev_minor);
  *inode = status.stx_ino;
  return 0;
}

/// The magic number of a file system, or 0.
static inline unsigned int leasehold_file_system(int descriptor) {
  struct statfs status;
  return fstatfs(descriptor, &status) == 0 ? (unsigned int)status.f_type : 0;
}

/// A file in memory that is closed by exec. Its descriptor, or -1 and errno.
static inline int leasehold_memory_file(const char *name) { return (int)syscall(SYS_memfd_create, name, 1); }

static inline long leasehold_list(int folder, void *buffer, long bytes) { return syscall(SYS_getdents64, folder, buffer, bytes); }

static inline int leasehold_sync_disk(int descriptor) { return (int)syscall(SYS_syncfs, descriptor); }

/// The ID of the project whose quota a folder counts towards, or 0: the fourth word of FS_IOC_FSGETXATTR's answer.
static inline unsigned int leasehold_project(int folder) {
  unsigned int attributes[7];
  return syscall(SYS_ioctl, folder, 0x801c581fUL, attributes) == 0 ? attributes[3] : 0;
}

/// Whether reading this file leaves its access time as it is, as after `chattr +A`: FS_XFLAG_NOATIME in the same answer.
static inline int leasehold_hides_reads(int descriptor) {
  unsigned int attributes[7];
  return syscall(SYS_ioctl, descriptor, 0x801c581fUL, attributes) == 0 && (attributes[0] & 0x40) != 0;
}

/// When a file was created, in milliseconds since 1970. -1 if that is not recorded.
static inline long long leasehold_birth(const char *path) {
  struct statx status;
  if (syscall(SYS_statx, -100 /* AT_FDCWD */, path, 0, STATX_BTIME, &status) != 0 || !(status.stx_mask & STATX_BTIME)) return -1;
  return status.stx_btime.tv_sec * 1000LL + status.stx_btime.tv_nsec / 1000000;
}

/// Whether some bytes occur in others.
static inline int leasehold_contains(const void *bytes, size_t count, const void *wanted, size_t wanted_count) {
  extern void *memmem(const void *, size_t, const void *, size_t);
  return memmem(bytes, count, wanted, wanted_count) != 0;
}

/// Gives this thread its own copy of the table of descriptors: unshare with CLONE_FILES. 0, or -1 and errno.
static inline int leasehold_own_descriptors(void) { return (int)syscall(SYS_unshare, 0x400); }

/// The number of processors that this thread may run on, or 1.
static inline int leasehold_processors(void) {
  unsigned long mask[64];
  long bytes = syscall(SYS_sched_getaffinity, 0, sizeof mask, mask), count = 0;
  for (long word = 0; word < bytes / (long)sizeof *mask; word++) count += __builtin_popcountl(mask[word]);
  return count > 0 ? count : 1;
}

/// A number that stays with a file system whichever device it is on, or 0 if it has none.
static inline unsigned int leasehold_file_system_id(int descriptor) {
  struct statfs status;
  if (fstatfs(descriptor, &status) != 0) return 0;
  // XFS puts its device into f_fsid. Its UUID is at byte 64 of the answer to XFS_IOC_FSGEOMETRY_V1.
  unsigned int geometry[28];
  if (status.f_type == 0x58465342) return syscall(SYS_ioctl, descriptor, 0x80705864UL, geometry) == 0 ? geometry[16] : 0;
  // A device's number fills only the first half. On btrfs, the second half differs for each subvolume.
  return status.f_fsid.__val[1] == 0 ? 0 : (unsigned int)status.f_fsid.__val[0];
}

// A preloaded library that shifts a process's wall clock, counts its file I/O, and delays each sync.
//
// The file that NINETY_DAYS_HOST names holds the clock, the delay and the counters, and host.py maps it too.
// libfaketime would open a file for each reading of the clock. I/O is counted only if NINETY_DAYS_COUNTED is set,
// and only on that file's device, which leaves out sockets, pipes and /proc. Memory maps and direct system calls are
// not seen.

#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static struct {
    _Atomic int64_t offset_seconds, sync_delay_ms, syncs, opens, bytes;
} *host;
static dev_t device;
static bool counts_io;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void attach(void) {
    struct stat status;
    const char *path = getenv("NINETY_DAYS_HOST");
    int fd = path ? open(path, O_RDWR) : -1;
    void *mapped = mmap(NULL, sizeof *host, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED || fstat(fd, &status) != 0) {
        perror("cannot map the file in NINETY_DAYS_HOST");
        _exit(1);
    }
    close(fd);
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    device = status.st_dev;
    host = mapped;
    counts_io = getenv("NINETY_DAYS_COUNTED") != NULL;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!host) return syscall(SYS_clock_gettime, clock, time);
    int result = real_clock_gettime(clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += host->offset_seconds;
    return result;
}

static bool is_counted(int fd) {
    struct stat status;
    return counts_io && fd > STDERR_FILENO && fstat(fd, &status) == 0 && status.st_dev == device;
}

static int sync_slowly(long call, int fd) {
    if (is_counted(fd)) host->syncs += 1;
    usleep(host->sync_delay_ms * 1000);
    return syscall(call, fd);
}

int fsync(int fd) { return sync_slowly(SYS_fsync, fd); }
int fdatasync(int fd) { return sync_slowly(SYS_fdatasync, fd); }

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    bool has_mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
    int fd = openat(AT_FDCWD, path, flags, has_mode ? va_arg(rest, mode_t) : 0);
    va_end(rest);
    if (is_counted(fd)) host->opens += 1;
    return fd;
}

static ssize_t count(int fd, ssize_t bytes) {
    if (bytes > 0 && is_counted(fd)) host->bytes += bytes;
    return bytes;
}

ssize_t read(int fd, void *data, size_t size) { return count(fd, syscall(SYS_read, fd, data, size)); }
ssize_t write(int fd, const void *data, size_t size) { return count(fd, syscall(SYS_write, fd, data, size)); }
ssize_t readv(int fd, const struct iovec *parts, int n) { return count(fd, syscall(SYS_readv, fd, parts, n)); }
ssize_t writev(int fd, const struct iovec *parts, int n) { return count(fd, syscall(SYS_writev, fd, parts, n)); }

ssize_t pread64(int fd, void *data, size_t size, off64_t at) {
    return count(fd, syscall(SYS_pread64, fd, data, size, at));
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t at) {
    return count(fd, syscall(SYS_pwrite64, fd, data, size, at));
}

ssize_t copy_file_range(int from, off64_t *from_at, int to, off64_t *to_at, size_t size, unsigned flags) {
    return count(from, count(to, syscall(SYS_copy_file_range, from, from_at, to, to_at, size, flags)));
}

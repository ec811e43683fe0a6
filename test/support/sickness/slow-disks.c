/*
 * Delays the syncs of a process into which it is preloaded (LD_PRELOAD): fsync,
 * fdatasync, and writes to files that were opened with O_DSYNC or O_SYNC.
 *
 * The file SLOW_DISKS_FOLDER/<process id> has the delay in milliseconds, as one 32-bit
 * integer. It is mapped, so a change also affects the syncs that are waiting.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define LOOK_US 1000

static const volatile int32_t *delay_ms;

__attribute__((constructor)) static void map_delay(void) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%d", getenv("SLOW_DISKS_FOLDER"), (int)getpid());
  int fd = open(path, O_RDWR | O_CREAT, 0600);
  void *mapped = mmap(NULL, sizeof *delay_ms, PROT_READ, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED || ftruncate(fd, sizeof *delay_ms) != 0) {
    perror(path);
    _exit(70);
  }
  close(fd);
  delay_ms = mapped;
}

static int64_t now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void wait_for_disk(int fd, int is_write) {
  if (delay_ms == NULL || *delay_ms == 0) return;
  if (is_write && (fcntl(fd, F_GETFL) & O_DSYNC) == 0) return;
  int64_t start_us = now_us();
  while (now_us() - start_us < (int64_t)*delay_ms * 1000) usleep(LOOK_US);
}

#define DELAYED(result, name, is_write, parameters, arguments) \
  result name parameters {                                     \
    static result(*real) parameters;                           \
    if (real == NULL) real = dlsym(RTLD_NEXT, #name);          \
    wait_for_disk(fd, is_write);                               \
    return real arguments;                                     \
  }

DELAYED(int, fsync, 0, (int fd), (fd))
DELAYED(int, fdatasync, 0, (int fd), (fd))
DELAYED(ssize_t, pwrite, 1, (int fd, const void *bytes, size_t count, off_t at), (fd, bytes, count, at))
DELAYED(ssize_t, pwrite64, 1, (int fd, const void *bytes, size_t count, off64_t at), (fd, bytes, count, at))
DELAYED(ssize_t, pwritev, 1, (int fd, const struct iovec *parts, int count, off_t at), (fd, parts, count, at))
DELAYED(ssize_t, pwritev64, 1, (int fd, const struct iovec *parts, int count, off64_t at), (fd, parts, count, at))

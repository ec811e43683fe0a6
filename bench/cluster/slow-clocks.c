// A preloaded library that makes the clocks and timers of a process run slower. SLOW_CLOCKS has two numbers: the factor,
// and the second of the wall clock at which the slow time began. Processes with the same value agree on the time.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <time.h>

static const long SECOND_NS = 1000000000L;
static long factor = 1, began_s;
static int (*real_clock)(clockid_t, struct timespec *);
static int (*real_wait)(int, struct epoll_event *, int, int, const sigset_t *);

// Another library may ask for the time before a constructor of this one would run.
static void prepare(void) {
  if (real_clock != NULL) return;
  const char *value = getenv("SLOW_CLOCKS");
  if (value == NULL || sscanf(value, "%ld %ld", &factor, &began_s) != 2 || factor < 1) abort();
  real_wait = dlsym(RTLD_NEXT, "epoll_pwait");
  real_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t id, struct timespec *time) {
  prepare();
  int is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
  int status = real_clock(id, time);
  if (status != 0 || (!is_wall && id != CLOCK_MONOTONIC && id != CLOCK_MONOTONIC_COARSE)) return status;
  long from_s = is_wall ? began_s : 0;
  long passed_ns = ((time->tv_sec - from_s) * SECOND_NS + time->tv_nsec) / factor;
  time->tv_sec = from_s + passed_ns / SECOND_NS;
  time->tv_nsec = passed_ns % SECOND_NS;
  return 0;
}

int gettimeofday(struct timeval *value, void *zone) {
  struct timespec time;
  clock_gettime(CLOCK_REALTIME, &time);
  value->tv_sec = time.tv_sec;
  value->tv_usec = time.tv_nsec / 1000;
  return 0;
}

int epoll_pwait(int fd, struct epoll_event *events, int count, int ms, const sigset_t *signals) {
  prepare();
  return real_wait(fd, events, count, ms > 0 && ms < 1000000 ? ms * factor : ms, signals);
}

// Preloaded in a machine, this adds the seconds in /etc/clock-error to the wall clock of every dynamically linked program.
// libfaketime needs an environment variable to leave the monotonic clocks alone, which cannot be given to a running PID 1.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const char *error = "0";

__attribute__((constructor)) static void map_error(void) {
  int file = open("/etc/clock-error", O_RDONLY | O_CLOEXEC);
  if (file < 0) return;

  const char *mapped = mmap(NULL, 32, PROT_READ, MAP_SHARED, file, 0);
  if (mapped != MAP_FAILED) error = mapped;
  close(file);
}

int clock_gettime(clockid_t id, struct timespec *now) {
  static int (*real)(clockid_t, struct timespec *);
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");

  int status = real(id, now);
  if (status == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) now->tv_sec += atol(error);
  return status;
}

int gettimeofday(struct timeval *now, void *zone) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *result) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  if (result) *result = exact.tv_sec;
  return exact.tv_sec;
}

// A library for LD_PRELOAD. It moves the wall clock by CLOCK_OFFSET seconds while the file
// CLOCK_MARKER exists. Time namespaces cannot move the wall clock.

#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME && access(getenv("CLOCK_MARKER"), F_OK) == 0) {
        time->tv_sec += atol(getenv("CLOCK_OFFSET"));
    }
    return result;
}

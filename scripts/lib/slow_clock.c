// Slows the clocks that a node reads, so that work which is limited by time gets as far under callgrind as without it.
//
// SwiftNIO's timers use CLOCK_MONOTONIC, and keep their pace.
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { slowdown = 200, second = 1000000000 };

static int64_t realtime_start, boottime_start;

static int64_t nanoseconds(clockid_t clock) {
    struct timespec time;
    syscall(SYS_clock_gettime, clock, &time);
    return (int64_t)time.tv_sec * second + time.tv_nsec;
}

__attribute__((constructor)) static void note_start(void) {
    realtime_start = nanoseconds(CLOCK_REALTIME);
    boottime_start = nanoseconds(CLOCK_BOOTTIME);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME) return (int)syscall(SYS_clock_gettime, clock, time);
    int64_t start = clock == CLOCK_REALTIME ? realtime_start : boottime_start;
    int64_t now = start + (nanoseconds(clock) - start) / slowdown;
    // Stay ahead of the kernel's clock, or Dispatch's timers would expire too early and be set again in a loop.
    if (clock == CLOCK_BOOTTIME) now += (int64_t)3600 * second;
    *time = (struct timespec){now / second, now % second};
    return 0;
}

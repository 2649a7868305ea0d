// A wrong clock: preloaded into a process, it adds as many seconds to the time of day as the file says that is named by WRONG_CLOCK. A
// second number there has all clocks of the process run so many percent too fast from then on. Once it has told a time that is whole
// seconds off, the file of that name with `.told` behind it says by how many.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000L

static _Atomic long percent = 0, since = 0;

static long monotonic(void) {
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return now.tv_sec * SECOND + now.tv_nsec;
}

static long drift_at(long now) {
    return percent ? (now - since) * percent / 100 : 0;
}

static void tell(const char *name, long off) {
    static _Atomic long last = 0;
    char told[PATH_MAX];
    if (off == last) return;
    last = off;
    snprintf(told, sizeof told, "%s.told", name);
    int file = open(told, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (file >= 0) dprintf(file, "%ld", off), close(file);
}

static long seconds_off(void) {
    static _Atomic long last = 0;
    char text[32] = {0}, *rest;
    const char *name = getenv("WRONG_CLOCK");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return 0;
    long length = read(file, text, sizeof text - 1);
    close(file);
    // Written just now, it is empty for a moment.
    if (length <= 0) return last;
    long off = strtol(text, &rest, 10), faster = strtol(rest, NULL, 10), never = 0;
    // Only once: a clock that stopped drifting would have to jump, or to keep what it has gained.
    if (faster && atomic_compare_exchange_strong(&since, &never, monotonic())) percent = faster;
    last = off;
    tell(name, off + drift_at(monotonic()) / SECOND);
    return off;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (failed || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID) return failed;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += seconds_off();
    // The monotonic clock never goes back: its drift follows from what it shows.
    long at = clock == CLOCK_MONOTONIC ? now->tv_sec * SECOND + now->tv_nsec : monotonic();
    long nanoseconds = now->tv_nsec + drift_at(at);
    now->tv_sec += nanoseconds / SECOND;
    now->tv_nsec = nanoseconds % SECOND;
    if (now->tv_nsec < 0) now->tv_nsec += SECOND, now->tv_sec--;
    return 0;
}

// PostgreSQL reads the time of day with this function.
int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    int failed = clock_gettime(CLOCK_REALTIME, &exact);
    now->tv_sec = exact.tv_sec;
    now->tv_usec = exact.tv_nsec / 1000;
    return failed;
}

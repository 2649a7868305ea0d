// A disk that fails or is slow: preloaded into a process, it has every sync do what the file says that is named by FAILING_DISK. `fail`: it
// fails. A number: it takes so many milliseconds more, and a file of that name with `.felt` behind it tells that one has begun to.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int sync_by(long call, int file) {
    char how[32] = {0}, felt[PATH_MAX];
    const char *name = getenv("FAILING_DISK");
    int said = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (said < 0) return syscall(call, file);
    long length = read(said, how, sizeof how - 1), milliseconds = strtol(how, NULL, 10);
    close(said);
    if (length > 0 && how[0] == 'f') {
        errno = EIO;
        return -1;
    }
    if (milliseconds > 0) {
        snprintf(felt, sizeof felt, "%s.felt", name);
        close(open(felt, O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
        struct timespec left = {milliseconds / 1000, milliseconds % 1000 * 1000000};
        // Signals end a sleep, and no sync.
        while (nanosleep(&left, &left) && errno == EINTR) {}
    }
    return syscall(call, file);
}

int fsync(int file) { return sync_by(SYS_fsync, file); }
int fdatasync(int file) { return sync_by(SYS_fdatasync, file); }

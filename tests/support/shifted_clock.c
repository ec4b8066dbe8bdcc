/* Put the wall clock of a process SHIFTED_CLOCK_S seconds ahead, by LD_PRELOAD. For Linux with glibc.
 * Or SHIFTED_CLOCK_FILE has the seconds as a long, which may change while the process runs.
 *
 * The kernel keeps its own clock, so the deadline of each wait is shifted back. libfaketime does not do that for the
 * waits of Kafka's client, which then times out.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) ({ static __typeof__(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })
#define UNSHIFTED(deadline) unshifted(deadline, &(struct timespec){0})
/* A condition does not tell its clock. But the monotonic one counts from the boot, and never gets to 2001. */
#define FIRST_WALL_S 1000000000

static long fixed_s;
static const volatile long *ahead_s = &fixed_s;

__attribute__((constructor)) static void read_shift(void) {
    const char *text = getenv("SHIFTED_CLOCK_S"), *path = getenv("SHIFTED_CLOCK_FILE");
    fixed_s = text ? atol(text) : 0;
    if (!path) return;
    int file = open(path, O_RDONLY);
    ahead_s = mmap(NULL, sizeof(long), PROT_READ, MAP_SHARED, file, 0);
    if (ahead_s == MAP_FAILED) abort();
    close(file);
}

static const struct timespec *unshifted(const struct timespec *deadline, struct timespec *room) {
    if (!deadline || deadline->tv_sec < FIRST_WALL_S) return deadline;
    room->tv_nsec = deadline->tv_nsec;
    return __builtin_sub_overflow(deadline->tv_sec, *ahead_s, &room->tv_sec) ? deadline : room;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int error = REAL(clock_gettime)(clock, now);
    if (!error && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += *ahead_s;
    return error;
}

int gettimeofday(struct timeval *now, void *zone) {
    int error = REAL(gettimeofday)(now, zone);
    if (!error) now->tv_sec += *ahead_s;
    return error;
}

int timespec_get(struct timespec *now, int base) { return clock_gettime(CLOCK_REALTIME, now) ? 0 : base; }

time_t time(time_t *copy) {
    time_t now = REAL(time)(NULL) + *ahead_s;
    return copy ? *copy = now : now;
}

int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *deadline) {
    return REAL(cnd_timedwait)(condition, mutex, UNSHIFTED(deadline));
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    return REAL(pthread_cond_timedwait)(condition, mutex, UNSHIFTED(deadline));
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    return REAL(sem_timedwait)(semaphore, UNSHIFTED(deadline));
}

/* gRPC waits on a futex itself. */
long syscall(long number, ...) {
    long given[6];
    struct timespec room;
    va_list arguments;
    va_start(arguments, number);
    for (int at = 0; at < 6; at++) given[at] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_futex && given[1] & FUTEX_CLOCK_REALTIME) given[3] = (long)unshifted((void *)given[3], &room);
    return REAL(syscall)(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}

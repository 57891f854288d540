/*
 * Replaces the two sources of nondeterminism in the operating system: random bytes and the
 * clocks. These definitions override the C library's for all code in the program, including hash
 * maps, ID generation, and the random numbers of the runtime and of Raft.
 *
 * The seed comes from STINT_SIM_SEED. The wall clock changes only when clock_settime is called.
 * That call also stops the monotonic clock for its thread, which runs the simulation, because h2
 * reads it without tokio. Other threads need the real one for their timed waits.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/types.h>
#include <time.h>
#include <unistd.h>

static atomic_ullong calls;
static atomic_llong wall_ns = 1800000000000000000LL;
static _Thread_local int is_stopped;
static _Thread_local struct timespec stopped_at;

/* splitmix64 */
static uint64_t next_random(void) {
    static _Atomic uint64_t seed;
    uint64_t base = atomic_load(&seed);
    if (base == 0) {
        const char *text = getenv("STINT_SIM_SEED");
        base = (text ? strtoull(text, NULL, 10) : 0) * 2 + 1;
        atomic_store(&seed, base);
    }
    uint64_t next = atomic_fetch_add(&calls, 1) + 1;
    uint64_t z = base * 0xd1342543de82ef95ULL + next * 0x9e3779b97f4a7c15ULL;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
    return z ^ (z >> 31);
}

ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    (void)flags;
    unsigned char *out = buffer;
    for (size_t at = 0; at < length;) {
        uint64_t word = next_random();
        for (int byte = 0; byte < 8 && at < length; byte++, at++)
            out[at] = (unsigned char)(word >> (8 * byte));
    }
    return (ssize_t)length;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (clock == CLOCK_MONOTONIC && is_stopped) {
        *now = stopped_at;
        return 0;
    }
    if (clock != CLOCK_REALTIME) {
        /* The C library needs no system call, which would take a fifth of a seed's time. */
        static int (*_Atomic real)(clockid_t, struct timespec *);
        if (!real)
            real = dlsym(RTLD_NEXT, "clock_gettime");
        return real(clock, now);
    }
    long long ns = atomic_load(&wall_ns);
    now->tv_sec = (time_t)(ns / 1000000000LL);
    now->tv_nsec = (long)(ns % 1000000000LL);
    return 0;
}

int clock_settime(clockid_t clock, const struct timespec *now) {
    (void)clock;
    if (!is_stopped)
        is_stopped = clock_gettime(CLOCK_MONOTONIC, &stopped_at) == 0;
    atomic_store(&wall_ns, (long long)now->tv_sec * 1000000000LL + now->tv_nsec);
    return 0;
}

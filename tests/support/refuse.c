// Runs a program on a host that seems to lack some features: refuse FEATURE,... PROGRAM ARGUMENTS...
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define CALL(name) {#name, SYS_##name, SYS_##name, 0, EPERM}
#define WAIT_FOR_PIDFD 3

// A range of system calls that fail if their first argument is at least `argument_min`. Later rules take precedence.
static const struct rule {
    const char *feature;
    unsigned first, last, argument_min, error;
} RULES[] = {
    CALL(kill), CALL(mlockall), CALL(mount), CALL(pidfd_open), CALL(pidfd_send_signal), CALL(ptrace), CALL(setns),
    CALL(timer_create), CALL(timer_settime), CALL(unshare),
    {"pidfd_wait", SYS_waitid, SYS_waitid, WAIT_FOR_PIDFD, EINVAL},
    // All calls that are newer than Linux 4.18, as that kernel and as a filter of its time refuse them.
    {"new_calls", SYS_pidfd_send_signal, ~0U, 0, ENOSYS},
    {"unlisted_calls", SYS_pidfd_send_signal, ~0U, 0, EPERM},
    // The C library of that time does not call clone3, and today's cannot start a thread after EPERM.
    {"unlisted_calls", SYS_clone3, SYS_clone3, 0, ENOSYS},
};

static void install(const struct rule *rule) {
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, rule->first, 0, 4),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, rule->last, 3, 0),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args)),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, rule->argument_min, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | rule->error),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {COUNT(code), code};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program))
        err(2, "cannot refuse %s", rule->feature);
}

// Only root can do this. Other users rarely have cgroups.
static void hide_cgroups(void) {
    if (unshare(CLONE_NEWNS)) return;
    if (mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) || mount("none", "/sys/fs/cgroup", "tmpfs", MS_RDONLY, NULL))
        err(2, "cannot hide the cgroups");
}

int main(int count, char **arguments) {
    if (count < 3) errx(2, "usage: refuse FEATURE,... PROGRAM ARGUMENTS...");
    for (char *feature = strtok(arguments[1], ","); feature; feature = strtok(NULL, ",")) {
        int is_known = !strcmp(feature, "cgroups");
        if (is_known) hide_cgroups();
        for (const struct rule *rule = RULES; rule < RULES + COUNT(RULES); rule++) {
            if (strcmp(feature, rule->feature)) continue;
            install(rule);
            is_known = 1;
        }
        if (!is_known) errx(2, "unknown feature %s", feature);
    }
    execvp(arguments[2], arguments + 2);
    err(2, "cannot start %s", arguments[2]);
}

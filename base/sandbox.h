/* sandbox.h - what a daemon gives up once its sockets are open: capabilities, the way to new ones, and the
 * system calls that it never makes. What is lost stays lost, for the threads made later too.
 *
 * System calls are an allow list (sandbox_syscall.c): one that is not on it fails with EPERM, one that starts
 * a program or reads another process's memory ends the process (SIGSYS). New sockets are of the families
 * named by the role, and new threads are threads, never processes.
 *
 * The first denial of each call is reported on standard error by a SIGSYS handler. Threads must not block
 * SIGSYS: the kernel would kill the process at a denial. */
#ifndef BASE_SANDBOX_H
#define BASE_SANDBOX_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

enum sandbox_role {
    SANDBOX_SERVER,         /* no capability: port 848 is bound, locked memory needs none (base/secret.h) */
    SANDBOX_JOINER,         /* as the server, but CAP_NET_BIND_SERVICE stays until sandbox_bound */
    SANDBOX_MEMBER,         /* CAP_NET_ADMIN, CAP_NET_RAW: routes, rules and SAs change with the policy; and the one below */
    SANDBOX_MEMBER_NO_DATA, /* keys only: CAP_NET_BIND_SERVICE, for port 848 of a multicast group of rekeys */
};

/* Call this before uv_loop_init. libuv 1.45 and later sets up io_uring with the loop and aborts if it cannot
 * use the ring later. Ring operations bypass seccomp, so the sandbox cannot allow them; this makes the setup
 * fail, and libuv uses plain system calls. If the kernel has no seccomp, sandbox_enter reports it. */
void sandbox_prepare(void);

/* capabilities, then system calls. E_PERMISSION: capabilities could not be dropped, and nothing else was
 * done; E_UNSUPPORTED: the kernel takes no filter. */
err_t sandbox_enter(enum sandbox_role role);

/* Of a joiner: the port is bound, or will never be by this thread. It, and threads that it makes later, lose the last capability. */
void sandbox_bound(void);

/* sandbox_syscall.c: the filter alone. E_UNSUPPORTED, E_NO_MEMORY. */
err_t sandbox_filter(enum sandbox_role role);

/* sandbox_denial.c: installs the SIGSYS handler that sandbox_filter relies on. */
void sandbox_report_denials(void);

/* The field of mcontext_t that holds a system call's result. Other architectures deny without a report. */
#if defined(__x86_64__)
#define SANDBOX_RESULT_REGISTER gregs[REG_RAX]
#elif defined(__aarch64__)
#define SANDBOX_RESULT_REGISTER regs[0]
#elif defined(__arm__)
#define SANDBOX_RESULT_REGISTER arm_r0
#endif

#endif

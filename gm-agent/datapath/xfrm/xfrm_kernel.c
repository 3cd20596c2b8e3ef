#include "gm-agent/datapath/xfrm/xfrm_kernel.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

void xfrm_kernel_close(struct xfrm_kernel *kernel)
{
    free(kernel->policies);
    secret_wipe(kernel, sizeof(*kernel));
}

struct dump {
    struct xfrm_kernel *kernel;
    const struct xfrm_site *site;
    err_t err;
};

static bool on_sa(const struct nlmsghdr *message, void *context)
{
    struct dump *dump = context;
    struct xfrm_kernel *kernel = dump->kernel;
    struct xfrm_sa sa;
    struct xfrm_sa_usage usage;
    /* An SA that cannot be parsed belongs to another program. */
    if (xfrm_parse_sa(&sa, &usage, message) == E_OK && xfrm_plan_owns_sa(dump->site, &sa)) {
        if (kernel->sa_count == XFRM_KERNEL_SA_MAX) {
            dump->err = E_LIMIT;
        } else {
            memcpy(&kernel->sas[kernel->sa_count], &sa, sizeof(sa)); /* The original is wiped below. */
            kernel->usage[kernel->sa_count++] = usage;
        }
    }
    xfrm_sa_close(&sa);
    return true;
}

static bool on_policy(const struct nlmsghdr *message, void *context)
{
    struct dump *dump = context;
    struct xfrm_kernel *kernel = dump->kernel;
    struct xfrm_policy policy;
    if (xfrm_parse_policy(&policy, message) != E_OK || !xfrm_plan_owns_policy(dump->site, &policy))
        return true;
    if (kernel->policy_count == XFRM_KERNEL_POLICY_MAX)
        dump->err = E_LIMIT;
    else
        kernel->policies[kernel->policy_count++] = policy;
    return true;
}

static void reset_sas(void *context)
{
    struct xfrm_kernel *kernel = ((struct dump *)context)->kernel;
    secret_wipe(kernel->sas, sizeof(kernel->sas));
    kernel->sa_count = 0;
}

static void reset_policies(void *context)
{
    ((struct dump *)context)->kernel->policy_count = 0;
}

err_t xfrm_kernel_read_sas(struct xfrm_kernel *kernel, const struct xfrm_host *host)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct dump dump = {kernel, &host->site, E_OK};
    reset_sas(&dump);
    err_t err =
        netlink_socket_dump(host->xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETSA), on_sa, reset_sas, &dump);
    return err != E_OK ? err : dump.err;
}

err_t xfrm_kernel_read(struct xfrm_kernel *kernel, const struct xfrm_host *host)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct dump dump = {kernel, &host->site, E_OK};
    xfrm_kernel_close(kernel);
    kernel->policies = calloc(XFRM_KERNEL_POLICY_MAX, sizeof(*kernel->policies));
    if (kernel->policies == NULL)
        return E_NO_MEMORY;
    kernel->now = (struct xfrm_now){clock_mono_ms(&clock_system), clock_wall_ms(&clock_system) / 1000};
    err_t err = xfrm_kernel_read_sas(kernel, host);
    if (err != E_OK)
        return err;
    struct nlmsghdr *request = xfrm_build_dump(buffer, XFRM_MSG_GETPOLICY);
    err = netlink_socket_dump(host->xfrm, request, on_policy, reset_policies, &dump);
    return err != E_OK ? err : dump.err;
}

err_t xfrm_kernel_add_sa(const struct xfrm_host *host, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(host->xfrm, xfrm_build_sa(buffer, sa));
    secret_wipe(buffer, sizeof(buffer));
    return err;
}

err_t xfrm_kernel_set_lifetime(const struct xfrm_host *host, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(host->xfrm, xfrm_build_sa_lifetime(buffer, sa));
    secret_wipe(buffer, sizeof(buffer));
    return err == E_NOT_FOUND ? E_OK : err; /* It may just have expired. */
}

err_t xfrm_kernel_delete_sa(const struct xfrm_host *host, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(host->xfrm, xfrm_build_sa_delete(buffer, sa));
    return err == E_NOT_FOUND ? E_OK : err;
}

err_t xfrm_kernel_put_policy(const struct xfrm_host *host, const struct xfrm_policy *policy)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    return netlink_socket_request(host->xfrm, xfrm_build_policy(buffer, policy));
}

err_t xfrm_kernel_delete_policy(const struct xfrm_host *host, const struct xfrm_policy *policy)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(host->xfrm, xfrm_build_policy_delete(buffer, policy));
    return err == E_NOT_FOUND ? E_OK : err;
}

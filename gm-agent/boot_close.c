#include "gm-agent/boot_close.h"

#include <fcntl.h>
#include <unistd.h>

#include "gm-agent/datapath/guard/guard.h"
#include "gm-agent/datapath/policy_build.h"

err_t boot_close(const struct gm_datapath_config *config, const struct datapath_state *closed)
{
    struct guard *guard = NULL;
    if (config->fail_open || config->backend == GM_BACKEND_NONE)
        return E_OK;
    err_t err = guard_open(config, &guard);
    static struct topology topology;
    static struct policy_list rules;
    struct datapath_state state = *closed;
    state.topology = &topology;
    state.rules = &rules;
    if (err == E_OK && !guard_is_inherited(guard) && (err = guard_read_topology(guard, &topology)) == E_OK) {
        policy_build(&rules, &state, config);
        err = guard_apply(guard, &state);
    }
    guard_free(guard);
    return err;
}

static err_t write_zero(const char *path)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return access(path, F_OK) != 0 ? E_NOT_FOUND : E_PERMISSION;
    err_t err = write(fd, "0\n", 2) == 2 ? E_OK : E_IO;
    close(fd);
    return err;
}

err_t boot_close_forwarding(void)
{
    err_t err = write_zero("/proc/sys/net/ipv4/ip_forward");
    err_t six = write_zero("/proc/sys/net/ipv6/conf/all/forwarding");
    return err == E_OK && six != E_NOT_FOUND ? six : err;
}

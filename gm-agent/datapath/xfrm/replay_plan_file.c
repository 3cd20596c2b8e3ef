#include "gm-agent/datapath/xfrm/replay_plan_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/file_read.h"
#include "base/file_save.h"
#include "base/ignore.h"

enum { PLAN_PATH_MAX = GM_COUNTER_PATH_MAX + sizeof(".replay") };

static bool plan_path(const struct gm_datapath_config *config, char out[PLAN_PATH_MAX])
{
    snprintf(out, PLAN_PATH_MAX, "%s.replay", config->rules_file);
    return config->rules_file[0] != '\0';
}

err_t replay_plan_save(const struct replay_plan *plan, const struct gm_datapath_config *config)
{
    char path[PLAN_PATH_MAX];
    uint8_t data[REPLAY_PLAN_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    if (!plan_path(config, path))
        return E_OK;
    if (plan->count == 0) {
        IGNORE(unlink(path)); /* A stale file is harmless, because it lists only deleted keys. */
        return E_OK;
    }
    replay_plan_encode(&w, plan);
    return file_save(path, writer_bytes(&w), NULL);
}

err_t replay_plan_load(struct replay_plan *out, const struct gm_datapath_config *config)
{
    char path[PLAN_PATH_MAX];
    uint8_t data[REPLAY_PLAN_LEN_MAX];
    size_t len = 0;
    if (!plan_path(config, path))
        return E_OK;
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return errno == ENOENT ? E_OK : err_of_errno(errno);
    const err_t err = file_read(fd, data, sizeof(data), &len);
    close(fd);
    return err == E_OK ? replay_plan_decode(out, (struct bytes){data, len}) : err;
}

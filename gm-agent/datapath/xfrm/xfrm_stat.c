#include "gm-agent/datapath/xfrm/xfrm_stat.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { STAT_TEXT_MAX = 4096 };

void xfrm_stat_parse(struct xfrm_stat *out, const char *text)
{
    const struct {
        const char *name;
        uint64_t *sum;
    } lines[] = {
        {"XfrmInNoPols", &out->in_no_policy},      {"XfrmInTmplMismatch", &out->in_no_policy},
        {"XfrmOutPolBlock", &out->out_blocked},    {"XfrmOutNoStates", &out->out_blocked},
        {"XfrmOutStateSeqError", &out->out_error}, {"XfrmOutStateProtoError", &out->out_error},
        {"XfrmOutError", &out->out_error},
    };
    memset(out, 0, sizeof(*out));
    for (const char *line = text; line != NULL && *line != '\0';) {
        size_t len = strcspn(line, " \t\n");
        for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
            if (strlen(lines[i].name) == len && strncmp(line, lines[i].name, len) == 0)
                *lines[i].sum += strtoull(line + len, NULL, 10);
        line = strchr(line, '\n');
        if (line != NULL)
            line++;
    }
}

void xfrm_stat_read(struct xfrm_stat *out)
{
    char text[STAT_TEXT_MAX] = "";
    int fd = open("/proc/net/xfrm_stat", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t got = read(fd, text, sizeof(text) - 1);
        text[got > 0 ? got : 0] = '\0';
        close(fd);
    }
    xfrm_stat_parse(out, text);
}

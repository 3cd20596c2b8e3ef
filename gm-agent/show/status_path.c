/* status_path.c - "show crypto gdoi gm path": the ways to the hosts that are probed. */
#include "gm-agent/show/renderers.h"

#include <stdio.h>

void status_path_text(FILE *f, const struct status_view *view)
{
    char host[ADDR_TEXT_MAX];
    fputs(view->probe == NULL ? "No hosts to probe; set datapath.probe\n"
                              : "Paths to hosts behind other members:\n",
          f);
    for (size_t i = 0; view->probe != NULL && i < view->probe->count; i++) {
        const struct echo_target *t = &view->probe->targets[i];
        unsigned long long since_s = t->since_ms != 0 ? (view->now_ms - t->since_ms) / 1000 : 0;
        fprintf(f, "  %-15s : %s", addr_format(&t->addr, host), echo_verdict_name(t->verdict));
        if (t->verdict == ECHO_BLACK_HOLE)
            fprintf(f, ", %u bytes pass, %u do not, for %llu s", t->measured_mtu, t->known_mtu, since_s);
        else if (t->verdict == ECHO_CLEAR)
            fprintf(f, ", %u bytes pass, for %llu s", t->known_mtu, since_s);
        fputc('\n', f);
    }
}

json_t *status_path_json(const struct status_view *view)
{
    char host[ADDR_TEXT_MAX];
    json_t *list = json_array();
    for (size_t i = 0; view->probe != NULL && i < view->probe->count; i++) {
        const struct echo_target *t = &view->probe->targets[i];
        json_array_append_new(list,
                              json_pack("{s:s, s:s, s:I, s:I}", "host", addr_format(&t->addr, host),
                                        "verdict", echo_verdict_name(t->verdict), "full",
                                        (json_int_t)t->known_mtu, "passes", (json_int_t)t->measured_mtu));
    }
    return json_pack("{s:o}", "paths", list);
}

/* status_path.c - "show crypto gdoi gm path": the results of the path probes and of the echo requests. */
#include "gm-agent/show/renderers.h"

#include <stdio.h>

const char *status_why_no_path_probes(const struct agent *agent)
{
    if (agent->config->datapath.path_probes_off)
        return "datapath.path_probes is false";
    if (agent->keys.registered && !agent->reports.supported)
        return "this key server plans no path probes; to test a path, list a remote host in datapath.probe";
    return "the key server has assigned no neighbours to probe";
}

static const char *reception_name(const struct gm_neighbour *neighbour)
{
    static const char *const names[] = {[RECEPTION_PENDING] = "pending",
                                        [RECEPTION_GOOD] = "arriving",
                                        [RECEPTION_SHORT_ONLY] = "short only",
                                        [RECEPTION_SILENT] = "silent"};
    return gm_paths_carries_full_size(neighbour) ? "arriving at full size" : names[neighbour->seen.reception];
}

static void add_neighbours(FILE *f, const struct agent *agent)
{
    char lan[ADDR_TEXT_MAX];
    const struct gm_paths *paths = &agent->paths;
    if (paths->count == 0)
        fprintf(f, "No path probes: %s\n", status_why_no_path_probes(agent));
    else
        fputs("Path probes from other sites:\n", f);
    for (const struct gm_neighbour *n = paths->neighbours; n < paths->neighbours + paths->count; n++) {
        fprintf(f, "  %-18s : %s", prefix_format(&n->seen.lan, lan), reception_name(n));
        if (n->seen.reception == RECEPTION_SHORT_ONLY)
            fprintf(f, ", up to %u bytes", n->seen.longest);
        fputc('\n', f);
    }
}

void status_path_text(FILE *f, const struct status_view *view)
{
    char host[ADDR_TEXT_MAX];
    if (view->probe != NULL)
        fputs("Paths to hosts behind other members:\n", f);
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
    add_neighbours(f, view->agent);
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
    const struct gm_paths *paths = &view->agent->paths;
    json_t *neighbours = json_array();
    for (const struct gm_neighbour *n = paths->neighbours; n < paths->neighbours + paths->count; n++)
        json_array_append_new(neighbours,
                              json_pack("{s:s, s:s, s:i}", "network", prefix_format(&n->seen.lan, host),
                                        "reception", reception_name(n), "longest", n->seen.longest));
    return json_pack("{s:o, s:o}", "paths", list, "neighbours", neighbours);
}

/* renderer.h - finds a renderer as the status socket does. */
#ifndef TESTS_UNIT_GM_AGENT_SHOW_RENDERER_H
#define TESTS_UNIT_GM_AGENT_SHOW_RENDERER_H

#include "gm-agent/cli/command_table.h"
#include "gm-agent/show/renderers.h"
#include "tests/lib/test.h"

static inline const struct status_renderer *renderer(const char *line)
{
    const struct query *query = command_table_find_query(line);
    assert_true(query != NULL && query->kind == QUERY_RENDER);
    return &query->renderer;
}

static inline bool wants_json(const char *line)
{
    char words[STATUS_COMMAND_MAX];
    return status_normalize(line, words);
}

#endif

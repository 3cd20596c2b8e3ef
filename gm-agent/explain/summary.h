/* summary.h - the answer to "gm-agent status": the member's state, its conditions and what it protects. Pure. */
#ifndef GM_AGENT_EXPLAIN_SUMMARY_H
#define GM_AGENT_EXPLAIN_SUMMARY_H

#include "gm-agent/explain/explain.h"

/* Both use the status, conditions and networks of the view, and return the length. */
size_t summary_text(const struct explain_view *view, char *out, size_t cap);
size_t summary_json(const struct explain_view *view, char *out, size_t cap);
/* Reads the state from either form. Returns false if the answer is neither. */
bool summary_read_state(const char *answer, enum agent_state *out);

#endif

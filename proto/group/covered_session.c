#include "proto/group/covered_session.h"

#include <stdio.h>

bool covered_session_equal(const struct covered_session *a, const struct covered_session *b)
{
    return a->protocol == b->protocol && addr_equal(&a->addr, &b->addr);
}

const char *covered_session_format(const struct covered_session *session, char out[COVERED_SESSION_TEXT_MAX])
{
    static const char *const names[] = {
        [ROUTING_NONE] = "routing on",
        [ROUTING_BGP] = "BGP with",
        [ROUTING_OSPF] = "OSPF on",
        [ROUTING_BFD] = "BFD on",
    };
    char address[ADDR_TEXT_MAX];
    snprintf(out, COVERED_SESSION_TEXT_MAX, "%s %s",
             names[session->protocol < ARRAY_LEN(names) ? session->protocol : ROUTING_NONE],
             addr_format(&session->addr, address));
    return out;
}

void covered_session_write(struct writer *w, const struct covered_session *session)
{
    write_u8(w, session->protocol);
    write_u8(w, (uint8_t)addr_len(&session->addr));
    write_bytes(w, addr_bytes(&session->addr));
}

void covered_session_read(struct reader *r, struct covered_session *out)
{
    out->protocol = read_u8(r);
    const struct bytes address = read_bytes(r, read_u8(r));
    reader_require(r, out->protocol != ROUTING_NONE && addr_from_bytes(&out->addr, address) == E_OK);
}

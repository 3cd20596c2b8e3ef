/* mailbox.h - requests from the HTTP thread to the loop thread: a bounded queue under a mutex, and a wake
 * function (uv_async_send in the daemon, a condition in tests). The loop takes requests with mailbox_take and
 * answers each once. */
#ifndef API_MAILBOX_H
#define API_MAILBOX_H

#include <stdbool.h>
#include <stdint.h>

#include "storage/record_access.h"
#include "storage/record_operation.h"

enum { MAILBOX_MAX = 64 }; /* requests waiting or being worked on; E_FULL beyond: the client gets 503 */

enum { MAIL_TEXT_MAX = 176 }; /* bytes with NUL */

enum mailbox_kind {
    MAIL_REKEY,          /* POST /v1/groups/{g}/rekey, .../clear; number: enum key_wish */
    MAIL_JOIN_TOKEN,     /* POST /v1/cluster/tokens; the answer's text is the token */
    MAIL_NODE_REMOVE,    /* POST /v1/cluster/nodes/{node}/remove; group is the node's id in hex */
    MAIL_TRANSFER,       /* POST /v1/cluster/transfer; group is the node's id in hex, or empty: the primary */
    MAIL_STEP_DOWN,      /* POST /v1/cluster/step-down */
    MAIL_PRIORITY,       /* POST /v1/cluster/nodes/{node}/priority; number, 0: as configured */
    MAIL_STATE_MARK,     /* POST /v1/cluster/hash */
    MAIL_CERT_RENEW,     /* POST /v1/cluster/nodes/{node}/renew */
    MAIL_BACKUP,         /* POST /v1/cluster/backup; the answer's octets are the sealed file */
    MAIL_ENROL_TOKEN,    /* POST /v1/groups/{g}/enrolments; member; the answer's text is the token */
    MAIL_SIGNING_ROTATE, /* POST /v1/signing-key/rotate */
    MAIL_ENROL_REVOKE,   /* POST /v1/enrolments/{member}/revoke; member */
    MAIL_ISAKMP_SAS, /* GET /v1/isakmp-sas; member: of that peer, number: rows at most; the octets are struct
                        isakmp_row */
    MAIL_PUSH_LOOK,  /* GET /v1/groups/{g}/push; the octets are a letter a member (core.h) */
    MAIL_OPERATION,  /* GET /v1/operations/{n}; about, or 0 for the last ones. The answer's reply is all that is told */
    MAIL_INIT,       /* POST /v1/cluster/init */
    MAIL_JOIN,       /* POST /v1/cluster/join; join, and text: the token */
    MAIL_MEMBER_REMOVE, /* POST /v1/groups/{g}/members/{identity}/remove; identity, and text: who says so. The answer's text is the range
                           of its pre-shared key, and seq how many others have that key */
    MAIL_MEMBER_ADMIT,  /* POST /v1/groups/{g}/members/{identity}/admit; identity */
    MAIL_POLICY,        /* /v1/policy...; policy. The answer's reply is all that is told */
    MAIL_UPSTREAM, /* /v1/groups/{g}/upstream...; number: enum upstream_act. The answer's reply is all that is told */
    MAIL_ACCESS_MAKE, /* POST /v1/tokens; text: name, number: enum access_role, life_ms; the answer's text is the token, seq its end since 1970 */
    MAIL_ACCESS_DROP, /* POST /v1/tokens/{token}/revoke; text: name */
    MAIL_AUDIT_RETENTION, /* POST /v1/audit/retention; retention */
    MAIL_PROBE, /* POST /v1/groups/{g}/upstream/probe; server, and identity: the group's there. Likewise */
};

enum upstream_act { UPSTREAM_LOOK, UPSTREAM_FOLLOW, UPSTREAM_LEAD, UPSTREAM_MEMBERS /* behind identity */ };

struct policy_mail; /* policy_mail.h */
struct reply;       /* reply.h */

struct mail {
    uint64_t id;       /* for the answer; ids are never reused */
    uint64_t until_ms; /* the loop's: so long it waits for a quorum */
    enum mailbox_kind kind;
    char group[GROUP_NAME_MAX];
    uint32_t number; /* MAIL_JOIN_TOKEN: enum node_role */
    struct addr member;
    struct endpoint server;
    struct host_port join; /* MAIL_JOIN */
    struct identity identity;
    char text[MAIL_TEXT_MAX];
    struct policy_mail *policy; /* heap, of whoever has the mail; NULL: none */
    uint64_t life_ms;
    struct {
        uint16_t days, max_mib;
    } retention;
    uint64_t about;
    uint32_t seen_seq;           /* MAIL_REKEY: the group's last push is to have that number; 0: whatever it has */
    bool tried;                  /* its record in the trail was proposed, and the leader changed */
    struct operation_mark mark;  /* by which it is known if it comes again */
    struct audit_record audit; /* who asks for what; number: that of its record, once there is one */
};

/* What is known of keys that were asked for; times are cluster time, 0: unknown or none. */
struct mail_keys {
    uint64_t in_use_ms;  /* all send on the new one */
    uint64_t old_end_ms; /* the last of the older ones is over */
    bool joined;         /* others are on their way, these follow */
    uint32_t members;
};

struct mail_answer {
    err_t err;
    struct mail_keys keys; /* MAIL_REKEY */
    uint64_t operation;    /* the same: where to look how far they are; 0: nowhere */
    uint32_t seq;   /* MAIL_REKEY: the sequence number that was committed; MAIL_SIGNING_ROTATE: the version;
                       MAIL_ISAKMP_SAS: how many there are */
    uint64_t index; /* applied Raft index after it */
    char text
        [MAIL_TEXT_MAX]; /* with an error: its cause, if more is known than the error says; MAIL_REKEY: what joined keys wait for */
    uint8_t *octets; /* MAIL_BACKUP, MAIL_ISAKMP_SAS: heap, of whoever has the answer; NULL: none */
    size_t octets_len;
    struct reply *reply; /* MAIL_POLICY, MAIL_PROBE: heap, likewise */
};

struct mailbox;

/* wake is called on the HTTP thread after each put. E_NO_MEMORY. */
err_t mailbox_open(struct mailbox **out, void (*wake)(void *context), void *context) MUST_USE;
void mailbox_free(struct mailbox *box);
/* Loop thread: next request, false when there is none. */
bool mailbox_take(struct mailbox *box, struct mail *out);
/* Loop thread: answer a taken request; octets and reply are given away. Unknown or timed-out ids are ignored. */
void mailbox_answer(struct mailbox *box, uint64_t id, const struct mail_answer *answer);

/* HTTP side: put a request, which is given away, also after an error; 'answered' runs once, on the loop thread, unless mailbox_cancel won the race. */
typedef void (*mailbox_answered_fn)(void *context, const struct mail_answer *answer);
err_t mailbox_put(struct mailbox *box, const struct mail *mail, mailbox_answered_fn answered, void *context,
                  uint64_t *id) MUST_USE;
/* true: 'answered' has not run and never will. */
bool mailbox_cancel(struct mailbox *box, uint64_t id);

#endif

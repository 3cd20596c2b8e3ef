/* xfrm_message.h - security associations and policies as XFRM netlink messages, both ways (linux/xfrm.h).
 * Pure: builders fill a caller's buffer, parsers take any octets. ESP in tunnel mode: what the group
 * needs (docs/design/data-path.md). Messages of an SA hold its keys: wipe the buffer. */
#ifndef GM_AGENT_DATAPATH_KERNEL_XFRM_MESSAGE_H
#define GM_AGENT_DATAPATH_KERNEL_XFRM_MESSAGE_H

#include <netinet/in.h>

#include <linux/xfrm.h>

#include "base/addr.h"
#include "base/secret.h"
#include "gm-agent/host/netlink_socket.h"
#include "proto/crypto/esp.h"

enum {
    XFRM_MESSAGE_MAX = NETLINK_REQUEST_MAX, /* octets of any message built here */
    XFRM_ALGORITHM_NAME_MAX = 64,
    XFRM_REQID_IN = 0x73ce4042, /* of the inbound SAs of every agent, including those of earlier releases */
};

/* One tunnel SA. The kernel finds an inbound one by (dst, spi), an outbound one by the policy's template. */
struct xfrm_sa {
    struct addr src; /* all zeros: from anywhere */
    struct addr dst;
    uint32_t owner; /* a tag that the kernel stores without interpreting it */
    uint32_t spi;
    uint32_t reqid;
    uint32_t mark;          /* An inbound packet must have these bits in its mark, and loses them. */
    uint8_t flags;          /* XFRM_STATE_NOPMTUDISC ... */
    uint32_t extra_flags;   /* XFRM_SA_XFLAG_OSEQ_MAY_WRAP ... */
    struct esp_suite suite; /* transform 0 when parsed: none that we know */
    struct secret key;      /* with salt for GCM */
    struct secret integrity;
    uint64_t lifetime_s; /* from its making on, by the wall clock: then the kernel ends it; 0: never */
    uint64_t
        later_s; /* the same as it was before an agent left; 0: it did not. The kernel keeps it as a soft limit behind the end */
    uint32_t first_sequence; /* The first packet of a new SA has the number after it. Not parsed. */
};

/* What the kernel counted. */
struct xfrm_sa_usage {
    uint64_t packets;
    uint64_t bytes;
    uint32_t replay; /* dropped by the window */
    uint32_t integrity_failed;
    uint32_t sequence; /* of the last packet sent */
    uint64_t made_s;   /* wall clock */
};

enum xfrm_action { XFRM_PASS, XFRM_DROP, XFRM_PROTECT };

struct xfrm_policy {
    uint8_t dir; /* XFRM_POLICY_IN, _OUT, _FWD */
    struct prefix src, dst;
    uint8_t protocol;            /* 0: any */
    uint16_t src_port, dst_port; /* 0: any */
    uint32_t ifindex;            /* egress device, also of FWD; 0: any */
    uint32_t mark;               /* of the packet; 0: any */
    uint32_t priority;           /* smaller comes first */
    bool second;    /* tells two policies apart that match alike: the kernel has room for both then */
    uint32_t owner; /* 31 bits; likewise keeps the policies of different agents apart */
    enum xfrm_action action;
    /* with XFRM_PROTECT: the template */
    bool optional; /* clear packets pass too; not with OUT */
    struct addr tmpl_src, tmpl_dst;
    uint32_t tmpl_spi; /* 0: any */
    uint32_t reqid;
};

/* Each returns the message at the start of buffer, which is filled anew. */
struct nlmsghdr *xfrm_build_sa(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa);
/* Gives the one that is there another lifetime. All else of it stays: numbers, IVs, what was counted. */
struct nlmsghdr *xfrm_build_sa_lifetime(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa);
struct nlmsghdr *xfrm_build_sa_delete(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa);
/* Read and set the number of the last packet that an outbound SA has sent. */
struct nlmsghdr *xfrm_build_sequence_query(uint8_t buffer[XFRM_MESSAGE_MAX], const struct addr *dst,
                                           uint32_t spi);
struct nlmsghdr *xfrm_build_sequence(uint8_t buffer[XFRM_MESSAGE_MAX], const struct addr *dst, uint32_t spi,
                                     uint32_t seq);
/* XFRM_MSG_UPDPOLICY: put in, or put in place of the one with the same direction, selector and device, with
 * no moment between. */
struct nlmsghdr *xfrm_build_policy(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_policy *policy);
struct nlmsghdr *xfrm_build_policy_delete(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_policy *policy);
/* The value of IP_XFRM_POLICY or IPV6_XFRM_POLICY that sends a socket's packets of one protocol through an SA. */
struct xfrm_socket_policy {
    struct xfrm_userpolicy_info info;
    struct xfrm_user_tmpl tmpl;
};
void xfrm_build_socket_policy(struct xfrm_socket_policy *out, const struct xfrm_sa *sa, uint8_t protocol);
/* type: XFRM_MSG_GETSA or XFRM_MSG_GETPOLICY. */
struct nlmsghdr *xfrm_build_dump(uint8_t buffer[XFRM_MESSAGE_MAX], uint16_t type);

/* E_UNEXPECTED: another kind of message, or not an ESP tunnel (policy: not IP, or more than one
 * template); E_TRUNCATED; E_BAD_LENGTH: an attribute that does not hold what it says. */
err_t xfrm_parse_sa(struct xfrm_sa *out, struct xfrm_sa_usage *usage,
                    const struct nlmsghdr *message);
err_t xfrm_parse_policy(struct xfrm_policy *out, const struct nlmsghdr *message);
err_t xfrm_parse_sequence(uint32_t *out, const struct nlmsghdr *message); /* the answer to a query */

void xfrm_sa_close(struct xfrm_sa *sa); /* wipes */
/* The same in all that we set but the lifetime, which can change in place. */
bool xfrm_sa_equal(const struct xfrm_sa *a, const struct xfrm_sa *b);
/* The same place in the kernel's table, so there can be only one of them. */
bool xfrm_sa_same_place(const struct xfrm_sa *a, const struct xfrm_sa *b);
bool xfrm_policy_equal(const struct xfrm_policy *a, const struct xfrm_policy *b);
bool xfrm_policy_same_place(const struct xfrm_policy *a, const struct xfrm_policy *b);

#endif

/* router.h - a member that is none of ours: a small model of what routers do with a group's keys, on the same codecs.
 *   receives on every key that it was told, until that ends or is deleted;
 *   sends on the one that ends first, and leaves it ROUTER_CHANGE_S before its end, whatever delay was told;
 *   does not send on a key that its latest registration did not list;
 *   starts the counter of a key again that a push tells once more;
 *   keeps one push number over all KEKs, and registers again when its last key is near its end. */
#ifndef TESTS_SIM_PRODUCT_ROUTER_H
#define TESTS_SIM_PRODUCT_ROUTER_H

#include "proto/gdoi/member_registration.h"
#include "proto/gdoi/rekey_listen.h"

struct sim_member;
struct sim_keys;
struct router;

void router_start(struct sim_member *member); /* no keys; asks for some at once */
void router_clear(struct sim_member *member);
void router_datagram(struct sim_member *member, const struct endpoint *from, struct bytes datagram);
void router_computed(struct sim_member *member, struct mm_job *job, uint64_t job_id);
void router_wake(struct sim_member *member);
void router_close(struct sim_member *member);
/* What it would read and send on at that time, in simulated milliseconds, if it heard nothing until then. */
void router_keys(const struct sim_member *member, uint64_t at_ms, struct sim_keys *out);
uint32_t router_seq(const struct router *router); /* of the newest push that it took */
const struct rekey_listen *router_listen(const struct router *router);
const struct registration *router_registration(const struct router *router);
struct endpoint
router_group(const struct router *router); /* where it hears rekeys; family 0: at its own address */

#endif

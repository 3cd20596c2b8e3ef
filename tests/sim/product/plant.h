/* plant.h - bugs that are put between the product and its world, on purpose. */
#ifndef TESTS_SIM_PRODUCT_PLANT_H
#define TESTS_SIM_PRODUCT_PLANT_H

#include "tests/sim/product/member.h"
#include "tests/sim/product/server.h"

struct rekey_draft;
struct sim_how;

/* ---- plant.c ---- */
const char *plant_name(enum sim_plant plant);
enum sim_plant plant_by_name(const char *name); /* PLANT_COUNT: none of that name */
bool plant_breaks(enum sim_plant plant, const char *invariant);
/* Selects the kind of run that finds it. */
void plant_how(struct sim_how *how);
err_t plant_propose(struct sim_server *server, const struct command *command, cluster_done_fn done,
                    void *context);
void plant_job(struct sim_server *server, struct job *job, bool before);
void plant_applied(struct sim_server *server, const struct command *command,
                   const struct apply_result *result);
void plant_datagram(struct sim_server *server, struct bytes datagram);
enum ks_contact plant_contact(struct sim_server *server, enum ks_contact contact);
bool plant_is_primary(struct sim_server *server, bool primary);
void plant_timers(struct sim *sim);
void plant_level(struct sim_server *server);
uint32_t plant_serve_s(const struct sim *sim, uint32_t serve_s);
uint64_t plant_wall(const struct sim_server *server, uint64_t now_ms);
uint64_t plant_time(struct sim_server *server, uint64_t now_ms);
size_t plant_sending(struct sim_server *server, struct bytes datagram, uint8_t *out, size_t cap);
void plant_pushed(struct sim_server *server, int to, struct bytes datagram);
void plant_lost(const struct sim_disk *disk, const struct sim_undo *write);

/* ---- plant_keys.c ---- */
void plant_registered(struct sim_member *member);
void plant_draft(struct sim_server *server, struct rekey_draft *draft);
void plant_state(struct sim_server *server, const struct command *command);
bool plant_drops(const struct sim_server *server, int to, struct bytes datagram);
void plant_started(struct sim_server *server);

#endif

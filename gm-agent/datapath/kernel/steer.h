/* steer.h - the numbers of an agent instance's routing tables. user/steering_plan.h describes their use. */
#ifndef GM_AGENT_DATAPATH_KERNEL_STEER_H
#define GM_AGENT_DATAPATH_KERNEL_STEER_H

#include <stdbool.h>
#include <stdint.h>

enum { STEER_PRIORITY_OUT = 8482 }; /* Of the xfrm back end's path MTU rules. */

/* Offsets from the first table. */
enum steer_table { STEER_TABLE_IN, STEER_TABLE_GUARD, STEER_TABLE_OUT, STEER_TABLE_OWN };

uint32_t steer_first_table(const char *tun);
/* True if the table belongs to some instance. */
bool steer_is_table(uint32_t table);

#endif

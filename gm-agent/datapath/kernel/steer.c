/* steer.c - derives table numbers from the instance name. */
#include "gm-agent/datapath/kernel/steer.h"

enum { TABLE_BASE = 0x47000000 };

/* FNV-1a of the name: the same after a restart, and another one for another agent of this machine. */
uint32_t steer_first_table(const char *tun)
{
    uint32_t hash = 2166136261u;
    for (; *tun != '\0'; tun++)
        hash = (hash ^ (uint8_t)*tun) * 16777619u;
    return TABLE_BASE | (hash & 0x00fffffcu);
}

bool steer_is_table(uint32_t table)
{
    return (table & 0xff000000u) == TABLE_BASE;
}

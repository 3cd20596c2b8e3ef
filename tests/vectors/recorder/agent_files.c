/* agent_files.c - has the release's library write the agent files that the lab of record_files.sh cannot
 * produce, because they need kernel IPsec or an earlier upgrade. */
#if RELEASE_LEVEL >= 5

#include <stdio.h>

#include "gm-agent/daemon/state_file.h"
#include "gm-agent/datapath/xfrm/replay_plan_file.h"
#include "recorder.h"

static struct gm_config config = {.datapath.rules_file = "agent/rules"};

static void save_history(const char *path, enum gm_history history)
{
    static struct learned learned;
    static uint8_t buf[LEARNED_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    config.group = identity_from_number(3333);
    snprintf(config.state_file, sizeof(config.state_file), "%s", path);
    learned_encode(&w, &learned, &(struct gm_addresses){.config = &config});
    REQUIRE_OK(state_file_save(&config, writer_bytes(&w), history));
}

void agent_files_write(void)
{
    struct replay_plan plan = {
        .keys = {{0x1001, tek_replay_plan(REPLAY_IN_SEQUENCE, 8000, 3600), 5000000},
                 {0x1002, tek_replay_plan(REPLAY_IN_SEQUENCE, 4000, 7200), (uint64_t)-7}},
        .count = 2,
        .ipv6 = true};
    plan.keys[1].terms.origin_us = 9000000;
    REQUIRE_OK(disk_make_dir("agent"));
    REQUIRE_OK(replay_plan_save(&plan, &config.datapath));
    save_history("agent/user.state", GM_HISTORY_KEEP_USER);
    save_history("agent/xfrm.state", GM_HISTORY_XFRM);
}

#endif

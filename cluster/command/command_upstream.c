/* command_upstream.c - the formats of commands about key servers outside the cluster. */
#include "cluster/command/command_internal.h"

void cmd_group_leader_fields(struct codec *c, struct cmd_group_leader *cmd)
{
    codec_u32(c, &cmd->group_id);
    codec_u32(c, &cmd->epoch);
    codec_u32(c, &cmd->term);
    codec_enum(c, &cmd->leader, LEADER_ANNOUNCED);
    codec_enum(c, &cmd->why, LEADER_GIVEN);
    codec_upstream_source(c, &cmd->source);
    codec_require(c, cmd->leader == LEADER_OWN || cmd->source.server_count != 0);
}

void cmd_coop_set_fields(struct codec *c, struct cmd_coop_set *cmd)
{
    codec_u32(c, &cmd->group_id);
    codec_coop_config(c, &cmd->coop);
}

void cmd_keys_taken_fields(struct codec *c, struct cmd_keys_taken *cmd)
{
    codec_u32(c, &cmd->group_id);
    codec_u32(c, &cmd->epoch);
    codec_u32(c, &cmd->term);
    for (size_t i = 0, n = codec_count(c, &cmd->count, TAKEN_MAX); i < n; i++) {
        codec_tek(c, &cmd->teks[i]);
        codec_u64(c, &cmd->activate_ms[i]);
    }
    for (size_t i = 0, n = codec_count(c, &cmd->gone_count, TAKEN_MAX); i < n; i++)
        codec_u32(c, &cmd->gone[i]);
}

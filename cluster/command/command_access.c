/* command_access.c - the formats of commands about API tokens and the audit log. */
#include "cluster/command/command_internal.h"

void cmd_access_token_set_fields(struct codec *c, struct cmd_access_token_set *cmd)
{
    struct codec_section row = codec_section_begin(c);
    access_record_fields(c, &cmd->token);
    codec_section_end(c, row);
}

void cmd_access_token_drop_fields(struct codec *c, struct cmd_access_token_drop *cmd)
{
    codec_name(c, cmd->name, sizeof(cmd->name));
}

void cmd_audit_fields(struct codec *c, struct cmd_audit *cmd)
{
    struct codec_section row = codec_section_begin(c);
    audit_record_fields(c, &cmd->record);
    codec_section_end(c, row);
    codec_operation_mark(c, &cmd->mark);
    codec_view16(c, &cmd->answer);
    codec_require(c, cmd->answer.len <= OPERATION_ANSWER_MAX);
}

void cmd_audit_classified_fields(struct codec *c, struct cmd_audit_classified *cmd)
{
    cmd_audit_fields(c, &cmd->audit);
    codec_bool(c, &cmd->is_change);
}

void cmd_audit_retention_fields(struct codec *c, struct cmd_audit_retention *cmd)
{
    codec_u16(c, &cmd->days);
    codec_u16(c, &cmd->max_mib);
}

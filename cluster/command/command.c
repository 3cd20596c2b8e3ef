#include "cluster/command/command.h"

#include <stdlib.h>

#include "cluster/command/command_internal.h"
#include "cluster/command/level.h"

const char *command_name(enum command_type type)
{
    switch (type) {
#define COMMAND(name, field, number, level, text)                                                            \
    case CMD_##name:                                                                                         \
        return #name;
#include "cluster/command/command.def"
#undef COMMAND
    }
    return "?";
}

static void command_fields(struct codec *c, struct command *command)
{
    switch (command->type) {
#define COMMAND(name, field, number, level, text)                                                            \
    case CMD_##name:                                                                                         \
        codec_refuse_below(c, level, true);                                                                  \
        cmd_##field##_fields(c, &command->u.field);                                                          \
        return;
#include "cluster/command/command.def"
#undef COMMAND
    }
    if (!codec_is_decoding(c)) /* command_decode has already skipped unknown types. */
        writer_fail(c->writer, E_RANGE);
}

err_t command_encode(struct writer *w, const struct command *command, uint32_t level)
{
    struct codec c = codec_encoder(w, level);
    write_u8(w, (uint8_t)command->type);
    write_u64(w, command->time_ms);
    size_t length = write_reserve(w, 4);
    size_t start = w->len;
    command_fields(&c, (struct command *)command);
    if (w->err == E_OK)
        writer_patch_u32(w, length, (uint32_t)(w->len - start));
    return writer_end(w);
}

uint32_t command_missing_level(const struct command *command, uint32_t level)
{
    struct writer discard = writer_over(NULL, 0);
    struct codec c = codec_encoder(&discard, level);
    if (level < CLUSTER_LEVEL)
        command_fields(&c, (struct command *)command);
    return c.refused_level;
}

err_t command_decode(struct reader *r, struct command *out)
{
    *out = (struct command){0};
    out->type = read_u8(r);
    out->time_ms = read_u64(r);
    uint32_t length = read_u32(r);
    struct reader fields = reader_over(read_bytes(r, length));
    if (r->err == E_OK && level_of_command(&level_own, out->type) == 0)
        return E_UNSUPPORTED;
    if (r->err == E_OK) {
        struct codec c = codec_decoder(&fields);
        command_fields(&c, out);
        err_t err = reader_end(&fields);
        if (err != E_OK)
            reader_fail(r, err == E_NO_MEMORY ? err : E_CORRUPT);
    }
    if (r->err == E_OK)
        return E_OK;
    command_close(out);
    return r->err == E_NO_MEMORY ? E_NO_MEMORY : E_CORRUPT;
}

void command_close(struct command *command)
{
    if (command->type == CMD_PUSH_DONE)
        free((void *)(uintptr_t)command->u.push_done.silent);
    else if (command->type == CMD_GROUP_SET)
        free((void *)(uintptr_t)command->u.group_set.config);
    command->type = 0; /* Nothing needs wiping, because the keys in a command are wrapped. */
}

err_t command_each(struct bytes commands, err_t (*visit)(void *context, const struct command *command),
                   void *context)
{
    struct reader r = reader_over(commands);
    struct command command;
    err_t err = E_OK;
    while (err == E_OK && reader_left(&r) > 0 && (err = command_decode(&r, &command)) == E_OK) {
        err = visit(context, &command);
        command_close(&command);
    }
    return err;
}

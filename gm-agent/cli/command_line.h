/* command_line.h - the words of "gm-agent ..." as its user types them, and the command that they stand for. */
#ifndef GM_AGENT_CLI_COMMAND_LINE_H
#define GM_AGENT_CLI_COMMAND_LINE_H

#include "base/text/command_call.h"
#include "base/trail/trail_show.h"
#include "gm-agent/show/status.h"

enum command_line_kind {
    COMMAND_LINE_WRONG,   /* said on stderr */
    COMMAND_LINE_ASK,     /* for a running agent: command */
    COMMAND_LINE_DEBUG,   /* likewise, but the agent answers only in text */
    COMMAND_LINE_TRACES,  /* traces */
    COMMAND_LINE_TECH,    /* all that the agent shows */
    COMMAND_LINE_CAPTURE, /* these read the words behind the first themselves */
    COMMAND_LINE_CLOSE,
    COMMAND_LINE_OPEN,
    COMMAND_LINE_ENROL,
    COMMAND_LINE_HELP,
};

extern const struct command_help command_line_help;

/* command: in full, as status_parse has it. traces: which are to be shown. */
enum command_line_kind command_line_read(const struct command_call *call, char command[STATUS_COMMAND_MAX],
                                         struct trail_request *traces);

#endif

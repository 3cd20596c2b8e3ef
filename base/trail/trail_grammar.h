/* trail_grammar.h - the arguments of the debug and event trace commands, for "?" and completion (command_next.h).
 * debug_words.c and trail_show.c parse them. */
#ifndef BASE_TRAIL_TRAIL_GRAMMAR_H
#define BASE_TRAIL_TRAIL_GRAMMAR_H

#define TRAIL_GRAMMAR_LEVEL " [error | terse | event | detail | packet | all-levels] "
#define TRAIL_GRAMMAR_CONDITION                                                                              \
    "condition {peer {add | remove} [ipv4 | ipv6] ADDRESS | group {add | remove} GROUP | unmatched [off]}"
#define TRAIL_GRAMMAR_GDOI(side, coop, end)                                                                  \
    "{" side " [" coop                                                                                       \
    "infrastructure | registration | rekey | replay | all-features] | all-features}" TRAIL_GRAMMAR_LEVEL end \
    " | " TRAIL_GRAMMAR_CONDITION

/* Rows of a program's grammars. side is "ks" or "gm", and coop is "coop | " or "". */
#define TRAIL_GRAMMARS(side, coop)                                                                           \
    {"debug crypto gdoi ...", TRAIL_GRAMMAR_GDOI(side, coop, "[for MINUTES]")},                              \
        {"debug crypto isakmp ...", TRAIL_GRAMMAR_LEVEL "[for MINUTES] | " TRAIL_GRAMMAR_CONDITION},         \
        {"undebug crypto ...",                                                                               \
         "gdoi {" TRAIL_GRAMMAR_GDOI(side, coop, "") "} | isakmp" TRAIL_GRAMMAR_LEVEL},                      \
        {"show monitor event-trace gdoi ...",                                                                \
         "[" coop "infra | registration | rekey | exit | merged] "                                           \
         "{[all | latest | back MINUTES | clock HH:MM | from-boot [SECONDS]] [detail] | parameters}"}

#define TRAIL_GLOSSARY                                                                                       \
    "gdoi  Group key management\n"                                                                           \
    "isakmp  IKE phase 1\n"                                                                                  \
    "coop  Cooperation between key servers\n"                                                                \
    "infra  Infrastructure\n"                                                                                \
    "infrastructure  Infrastructure\n"                                                                       \
    "registration  Registrations\n"                                                                          \
    "rekey  Rekeys\n"                                                                                        \
    "replay  Time-based anti-replay\n"                                                                       \
    "all-features  Every feature\n"                                                                          \
    "error  Errors only\n"                                                                                   \
    "terse  Errors and the main events\n"                                                                    \
    "event  Every event (default)\n"                                                                         \
    "detail  Include details\n"                                                                              \
    "packet  Include packet contents\n"                                                                      \
    "all-levels  Every level\n"                                                                              \
    "for  Set the time after which debugging stops\n"                                                        \
    "condition  Filter the debug output\n"                                                                   \
    "peer  Filter by peer\n"                                                                                 \
    "group  Filter by group\n"                                                                               \
    "add  Add the filter\n"                                                                                  \
    "remove  Remove the filter\n"                                                                            \
    "ipv4  An IPv4 address follows\n"                                                                        \
    "ipv6  An IPv6 address follows\n"                                                                        \
    "unmatched  Also log messages without a peer or group\n"                                                 \
    "off  Do not log them\n"                                                                                 \
    "exit  Errors of all kinds\n"                                                                            \
    "merged  All kinds of trace\n"                                                                           \
    "latest  Traces since the previous use of latest\n"                                                      \
    "back  Traces of the last minutes\n"                                                                     \
    "clock  Traces since a time of day\n"                                                                    \
    "HH:MM  Time of day, in UTC\n"                                                                           \
    "from-boot  Traces since the start, or some seconds after it\n"                                          \
    "parameters  Show the buffer sizes\n"

#endif

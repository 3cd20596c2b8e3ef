/* capture.h - "gm-agent capture FILE ...": records the member's LAN and WAN traffic in one pcapng file, so that a
 * flow can be followed before and after encryption. The file has one interface per device, and IP packets without
 * link headers (LINKTYPE_RAW), each with its direction and timestamp. The capture runs in the command's process, not
 * in the daemon. It never decrypts and needs no key. All functions except capture_run are pure.
 *
 *   capture FILE [lan | wan] [host A] [proto P] [port N] [count N] [seconds N] [snap N] */
#ifndef GM_AGENT_CLI_CAPTURE_H
#define GM_AGENT_CLI_CAPTURE_H

#include <stdio.h>

#include "gm-agent/config/config.h"

enum {
    CAPTURE_COUNT_DEFAULT = 10000,
    CAPTURE_COUNT_MAX = 1000000, /* packets */
    CAPTURE_SECONDS_DEFAULT = 60,
    CAPTURE_SECONDS_MAX = 86400,
    CAPTURE_SNAP_MIN = 64, /* bytes captured per packet */
    CAPTURE_SNAP_MAX = 65535,
    CAPTURE_DEVICE_MAX = GM_LAN_MAX + GM_WAN_MAX,
    CAPTURE_BLOCK_MAX = CAPTURE_SNAP_MAX + 64, /* bytes in a packet block */
    CAPTURE_HEAD_MAX = 128 + CAPTURE_DEVICE_MAX * 64,
};

enum capture_direction { CAPTURE_IN = 1, CAPTURE_OUT = 2 }; /* as in epb_flags */

/* A packet must match every field that is set. The packet quoted in an ICMP error is not examined. */
struct capture_filter {
    bool has_host, has_protocol;
    struct addr host; /* source or destination */
    uint8_t protocol;
    uint16_t port; /* source or destination, or 0 for any; non-initial fragments have no port */
};

struct capture_request {
    char path[GM_PATH_MAX];
    bool lan, wan;
    struct capture_filter filter;
    uint32_t count, seconds, snap;
};

/* Parses the arguments after "capture". If they are invalid, returns E_RANGE and sets *why to a static message. */
err_t capture_parse(char **words, size_t count, struct capture_request *out, const char **why);
/* A malformed packet matches only an empty filter. */
bool capture_matches(const struct capture_filter *filter, struct bytes packet);
/* Writes the section header and the interface descriptions. */
void capture_write_head(struct writer *w, const char *const *devices, size_t count, uint32_t snap);
/* time_ns is Unix time. original_len is the packet's length before truncation to the snap length. */
void capture_write_packet(struct writer *w, uint32_t device, uint64_t time_ns,
                          enum capture_direction direction, struct bytes captured, uint32_t original_len);

/* Captures until the packet or time limit is reached, or SIGINT or SIGTERM arrives. Creates the file with mode 0600,
 * and prints the numbers of captured and dropped packets to out. Returns E_EXISTS if the file exists, E_NOT_FOUND if
 * a device is missing, E_UNSUPPORTED if none is configured, E_PERMISSION without CAP_NET_RAW or write access to the
 * directory, E_NO_MEMORY or E_IO. */
err_t capture_run(const struct capture_request *request, const struct gm_datapath_config *config, FILE *out);

#endif

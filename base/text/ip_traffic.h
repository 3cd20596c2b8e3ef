/* ip_traffic.h - what the kernel counts of this machine's IP packets, fragments above all, told as routers do. Rekeys and announcements
 * are longer than a packet: where pieces of them are dropped on the way, reassembly times out here. */
#ifndef BASE_TEXT_IP_TRAFFIC_H
#define BASE_TEXT_IP_TRAFFIC_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"

/* By section and name in /proc/net/snmp. */
#define IP_TRAFFIC(X)                                                                                        \
    X(received, "Ip", "InReceives")                                                                          \
    X(delivered, "Ip", "InDelivers")                                                                         \
    X(format_errors, "Ip", "InHdrErrors")                                                                    \
    X(reassembled, "Ip", "ReasmOKs")                                                                         \
    X(reassembly_timeouts, "Ip", "ReasmTimeout")                                                             \
    X(reassembly_failures, "Ip", "ReasmFails")                                                               \
    X(fragmented, "Ip", "FragOKs")                                                                           \
    X(fragments, "Ip", "FragCreates")                                                                        \
    X(fragmentation_failures, "Ip", "FragFails")                                                             \
    X(generated, "Ip", "OutRequests")                                                                        \
    X(forwarded, "Ip", "ForwDatagrams")                                                                      \
    X(udp_received, "Udp", "InDatagrams")                                                                    \
    X(udp_checksum_errors, "Udp", "InCsumErrors")                                                            \
    X(udp_no_port, "Udp", "NoPorts")                                                                         \
    X(udp_buffer_errors, "Udp", "RcvbufErrors")                                                              \
    X(udp_sent, "Udp", "OutDatagrams")

struct ip_traffic {
#define X(name, section, counter) uint64_t name;
    IP_TRAFFIC(X)
#undef X
};

/* snmp: the text of that file. E_NOT_FOUND, E_TRUNCATED: a counter is not in it. */
err_t ip_traffic_parse(struct ip_traffic *out, const char *snmp);
/* Of the network that this process is in. E_IO, and as above. */
err_t ip_traffic_read(struct ip_traffic *out);
/* As "show ip traffic". The kernel counts a reassembly that timed out as failed too; here it is one or the other, as on routers. */
void ip_traffic_print(FILE *out, const struct ip_traffic *traffic);

#endif

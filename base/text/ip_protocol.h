/* ip_protocol.h - IP protocols by name, from a table of our own: a name in a configuration file means the
 * same on every machine. Names are those of routers' access lists and of /etc/protocols, in any case. Pure.
 */
#ifndef BASE_TEXT_IP_PROTOCOL_H
#define BASE_TEXT_IP_PROTOCOL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

enum { IP_PROTOCOL_TEXT_MAX = 16 }; /* bytes with NUL of a name or a number */

/* "ospf", "OSPF", "89". 0, "ip" and "any" are any protocol. E_RANGE: neither a known name nor a number up to
 * 255. */
err_t ip_protocol_parse(uint8_t *out, const char *text);
/* As access lists of routers have it: "ospf", and the number where there is no name. Returns out. */
const char *ip_protocol_format(uint8_t protocol, char out[IP_PROTOCOL_TEXT_MAX]);
/* Those whose ports an entry can name: TCP, UDP, SCTP. */
bool ip_protocol_has_ports(uint8_t protocol);

#endif

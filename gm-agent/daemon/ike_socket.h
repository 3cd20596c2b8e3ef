/* ike_socket.h - the member's UDP socket towards the key servers. Its address is either configured, or the source
 * of the route to a server. That address may appear late, change and disappear. */
#ifndef GM_AGENT_DAEMON_IKE_SOCKET_H
#define GM_AGENT_DAEMON_IKE_SOCKET_H

#include "gm-agent/daemon/udp_listener.h"

struct ike_socket {
    struct udp_receiver *receiver;
    struct gm_addresses *addresses; /* The socket keeps the local address current. */
    struct udp_listener *listener;  /* NULL if the host has never had that address */
    bool lacks_address;
    int send_error; /* of the latest datagram, or 0 */
};

/* A missing address or VRF is not an error. Returns E_PERMISSION or E_IO, and the cause in why. */
err_t ike_socket_open(struct ike_socket *s, char *why, size_t why_size);
/* Checks the address again. Returns true, and an event for the member, if it has appeared, changed or disappeared. */
bool ike_socket_follow(struct ike_socket *s, struct agent_event *out);
void ike_socket_send(struct ike_socket *s, struct agent_effects *effects);
void ike_socket_close(struct ike_socket *s);

#endif

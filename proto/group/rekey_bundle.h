/* rekey_bundle.h - datagrams that are stored back to back: the fragments of an IKEv2 message, or a committed
 * rekey, which is a GDOI message followed by the datagrams of its G-IKEv2 form, if it has one. */
#ifndef PROTO_GROUP_REKEY_BUNDLE_H
#define PROTO_GROUP_REKEY_BUNDLE_H

#include "base/wire.h"

enum { REKEY_BUNDLE_MAX = 96 * 1024 }; /* bytes of a committed rekey */

/* Removes the first datagram from *rest and returns it. */
struct bytes rekey_bundle_next(struct bytes *rest);

/* An unprotected datagram that prompts a G-IKEv2 member to check whether its key server is alive. Static. */
struct bytes rekey_liveness_hint(void);
/* An unprotected datagram that prompts a GDOI agent to send a status report. Static. */
struct bytes rekey_report_hint(void);
/* A report that an agent sends this long after the latest hint is a routine one (member_report.h). */
constexpr uint64_t REPORT_HINT_FRESH_MS = 2000;

#endif

/* services.h - the services component. */
#ifndef CLUSTER_SERVICES_SERVICES_H
#define CLUSTER_SERVICES_SERVICES_H

#include "cluster/services/backup.h"
#include "cluster/services/ca_rotation.h"
#include "cluster/services/clock_check.h"
#include "cluster/services/confirmed.h"
#include "cluster/services/join_server.h"
#include "cluster/services/leadership.h"
#include "cluster/services/membership.h"
#include "cluster/services/own_cert.h"
#include "cluster/services/peer_verdicts.h"
#include "cluster/services/rejoin.h"
#include "cluster/services/state_check.h"
#include "cluster/services/unrecorded.h"

struct services {
    struct confirmed confirmed;
    struct peer_verdicts verdicts;
    struct clock_check clock_check;
    struct state_check state_check;
    struct unrecorded unrecorded;
    struct own_cert cert;
    struct ca_rotation ca_rotation;
    struct backup_job backup;
    struct leadership leadership;
    struct membership membership;
    struct join_server join_server;
    struct rejoin rejoin;
    uint64_t removal_number;
    uint64_t introductions_due_ms;
    uint64_t key_request_due_ms;
    uint64_t removed_ms;
};

#endif

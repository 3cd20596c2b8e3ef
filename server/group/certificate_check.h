/* certificate_check.h - predicts whether members accept ike.certificate, with the code that they run.
 *
 * A server does not know its members' settings. They may set router_certificates, know the server by another
 * name, or trust another CA. A certificate that misses a requirement of the default settings is therefore an
 * error only if an earlier certificate of this server met it, and otherwise a warning. */
#ifndef SERVER_GROUP_CERTIFICATE_CHECK_H
#define SERVER_GROUP_CERTIFICATE_CHECK_H

#include "server/config/config.h"

/* The requirements. A set of them is stored as one byte, in this file of the data directory. */
enum {
    CERTIFICATE_USAGE = 1,
    CERTIFICATE_NAME = 2,
    CERTIFICATE_CHAIN = 4, /* It includes every intermediate CA up to a trust anchor of the cluster. */
    CERTIFICATE_ALL = 7,
};
#define CERTIFICATE_MET_FILE "certificate.met"

/* Returns which of usage and name the certificate misses, and says so in why. Without one, it returns 0. */
uint8_t certificate_check_missing(const struct ksd_config *config, char why[X509_REASON_MAX]);
/* Validates the certificate against the trust anchors in the same file. Errors as x509_verify_own. */
err_t certificate_check_path(const struct ksd_config *config, uint64_t now_s, char why[X509_REASON_MAX]);

struct certificate_change {
    const struct ksd_config *from, *to;
    const struct x509_trust *trust; /* of the cluster */
    const struct x509_trust *roots; /* the same without intermediate CAs, which members need not have */
    uint64_t now_s;
};
/* Returns false, with the cause in why, if a member may accept the old certificate but not the new one. */
bool certificate_check_change(const struct certificate_change *change, char why[X509_REASON_MAX]);

#endif

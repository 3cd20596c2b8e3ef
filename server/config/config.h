/* config.h - ksd.conf as a struct: read in one go, checked in full, nothing changed when it is wrong.
 * Every error names file, line and what was expected (base/conf/conf.h). The file holds pre-shared keys:
 * config_free wipes. */
#ifndef SERVER_CONFIG_CONFIG_H
#define SERVER_CONFIG_CONFIG_H

#include "base/conf/conf_notes.h"
#include "base/secret.h"
#include "base/trail/log_conf.h"
#include "cluster/join/bootstrap.h"
#include "cluster/status/verdict.h"
#include "proto/coop/election.h"
#include "proto/crypto/x509.h"
#include "proto/ike/ike_policy.h"
#include "proto/ikev2/ike2_session.h"
#include "storage/record_upstream.h"

enum {
    CONFIG_PATH_MAX = CONF_TEXT_MAX,
    LIFETIME_MAX_S = 2592000,
    MINORITY_SERVE_MAX_S = 30 * 86400,
    PPK_MAX = 16,
    HALF_OPEN_DEFAULT = 1024,
    HALF_OPEN_LIMIT = 65536,
    RATE_DEFAULT = 20,
    RATE_BURST_DEFAULT = 60,
    RATE_LIMIT = 100000,
    IKE_LIFETIME_MIN_S = 60,
    IKE_LIFETIME_CONFIG_S = 1200, /* when the file says nothing */
    API_PORT_DEFAULT = 8480,
    API_TLS_PORT_DEFAULT = 8443,
    CLUSTER_PORT_DEFAULT = 8481, /* and 8482 for join requests */
    ELECTION_MIN_MS = 100,
    ELECTION_MAX_MS = 10000,
    SIGN_BITS_DEFAULT = 2048, /* RSA */
    SECRET_FILE_MAX = 1024,   /* octets of a secret_file, line end included */
};

/* minority_serve_s: two TEK lifetimes of each group */
constexpr uint32_t MINORITY_SERVE_DEFAULT = UINT32_MAX;

struct config_psk {
    struct prefix peer;
    struct secret secret;      /* empty with keep */
    bool keep;                 /* as the cluster has it: the file was written without secrets */
    char names[PSK_NAMES_MAX]; /* as in psk_record */
};

struct config_anchor {
    struct anchor_record record; /* without set_by and changed_ms; its certificate and list are in der */
    bool keep_crl;               /* The committed CRLs stay in force; the record has none. */
    struct conf_error crl_error; /* Why its CRL was rejected; the message is empty if it was not. */
    uint8_t *der;                /* heap */
    /* The files that server/policy/crl_scan.h watches. path is empty for an inline certificate. */
    char path[CONFIG_PATH_MAX];
    char (*crl_paths)[CONFIG_PATH_MAX]; /* heap */
    size_t crl_path_count;
    bool has_inline_crl;
};

/* A file that the configuration names, sent along with it. */
struct config_sent {
    const char *path;
    struct bytes data;
};

/* A list of them must be sorted with this function. */
int config_sent_compare(const void *a, const void *b);

/* The section 'api'. */
enum { API_REMOTE_MAX = 4, API_NAMES_MAX = 1024 };
enum { API_PROXY_MAX = 8 };

struct config_api {
    struct endpoint listen;                 /* loopback, plain HTTP; family 0: closed */
    char socket[CONFIG_PATH_MAX];           /* where changes are taken */
    bool loopback_writes;                   /* and at loopback as well, by any user of this machine */
    bool loopback_root_writes;              /* by root and the service user, without a token */
    struct prefix proxies[API_PROXY_MAX];   /* unused entries are zero */
    uint32_t partition_grace_s;             /* tokens are accepted for this long without a quorum */
    struct endpoint remote[API_REMOTE_MAX]; /* TLS, for proven users from anywhere */
    size_t remote_count;
    char certificate_file[CONFIG_PATH_MAX], key_file[CONFIG_PATH_MAX]; /* empty: the cluster makes one */
    char client_authority_file[CONFIG_PATH_MAX];                       /* empty: tokens alone prove users */
    char names[API_NAMES_MAX]; /* more that its own certificate is for: "DNS:ks1.example.net,IP:192.0.2.1" */
};

struct ksd_config {
    char path[CONFIG_PATH_MAX];
    char name[SERVER_NAME_MAX];       /* empty: named after its host or address */
    struct endpoint listen;           /* UDP */
    struct host_port member_endpoint; /* where members reach this server; empty host: at member_address */
    struct addr member_address;       /* family 0: the address that the other key servers use */
    char data_dir[CONFIG_PATH_MAX];
    char node_key_file[CONFIG_PATH_MAX];
    char backup_key_file[CONFIG_PATH_MAX]; /* empty: no backup is taken */
    char timer_dir[CONFIG_PATH_MAX];       /* where quorate-timer leaves CRLs and its status */
    struct config_api api;
    struct log_config log;
    char trace_file[CONFIG_PATH_MAX]; /* event traces */
    char mark_dir[CONFIG_PATH_MAX];   /* stays while the machine runs: cluster_options.mark_dir */
    struct endpoint cluster; /* TCP for other key servers, join requests on the next port; family 0: none */
    struct addr advertise;   /* family 0: that of cluster, or the listening one */
    char advertise_name[HOST_TEXT_MAX]; /* cluster.advertise if it is a DNS name; otherwise empty */
    uint8_t priority;
    uint32_t election_ms;
    uint32_t minority_serve_s; /* committed keys are served without a quorum for so long; 0: never */
    struct host_port join;     /* a member's port for join requests; optional */
    struct bootstrap_list peers;
    struct secret bootstrap_secret;   /* empty: not set, or its file is absent */
    char token_file[CONFIG_PATH_MAX]; /* empty: none */
    struct ike_policy ike;
    bool ikev1_disabled, nat_traversal;
    struct ike2_ppk ppks[PPK_MAX];
    size_t ppk_count;
    uint32_t half_open_max;
    uint32_t rate_per_s;
    uint32_t rate_burst;
    enum sign_alg sign_alg;
    uint16_t sign_bits; /* RSA */
    /* The cluster's policy. A section that is absent says nothing of it. */
    bool has_groups, has_psks, has_anchors, has_signing;
    bool partial; /* a document sent to the API leaves unlisted groups unchanged */
    struct conf_notes notes;
    uint64_t revision; /* that the sections were written from (ksctl policy export); 0: not told */
    struct config_psk *psks;
    size_t psk_count;
    struct config_anchor *anchors;
    size_t anchor_count;
    char ike_key_file[CONFIG_PATH_MAX]; /* the credential of systemd, or empty; ike.private_key counts more */
    struct x509_own *own;               /* towards members; NULL: none */
    struct group_config *groups;
    size_t group_count;
    bool omits_timers[GROUP_MAX];      /* of each of them; see policy_load_timers */
    struct upstream_source *upstreams; /* of each of them; server_count 0: none */
    struct coop_config
        *coops; /* likewise; priority 0: the file says nothing of it, peer_count 0: there are none */
    const struct config_sent
        *sent; /* while text is read that came from elsewhere: it names these files alone */
    size_t sent_count;
    bool is_sent;
    bool tolerate_bad_crl; /* See config_read_at_start. */
    size_t sent_budget;    /* bytes of certificates and CRLs that may still be read from sent */
};

#define CONFIG_PATH_DEFAULT "/etc/quorate/ksd.conf"

/* Parses the file and applies the KSD_* environment variables. If any is set, the default file is optional. */
err_t config_open(struct conf_file **out, const char *path, struct conf_error *error);
/* Reads only node.backup_key_file, so that the rest need not be valid or readable. out is empty if it is not set. */
err_t config_read_backup_key_file(char out[CONFIG_PATH_MAX], const char *path, struct conf_error *error);
/* E_CONFIG with error filled; E_NO_MEMORY. */
err_t config_read(struct ksd_config **out, const char *path, struct conf_error *error);
/* The same, except that a server that has run before keeps the committed CRLs in place of any that it must reject. */
err_t config_read_at_start(struct ksd_config **out, const char *path, struct conf_error *error);
/* Reads ike.ppk. */
err_t config_ppks_read(const struct conf_node *ike, struct ksd_config *config, struct conf_error *error);
void config_free(struct ksd_config *config); /* NULL is fine */

enum { CONFIG_LATER_MAX = 256 };
/* A file is loaded again. What of it counts from the next start on stays in 'next' as it is now; true if that is something: out has
 * its names. */
bool config_later(const struct ksd_config *now, struct ksd_config *next, char *out, size_t size);

/* Text that somebody sent, with the files that it names: no file of this machine is opened for it. */
struct config_text {
    const char *name; /* for errors */
    const char *text;
    size_t len;
    const struct config_sent *sent;
    size_t sent_count;
    enum sign_alg sign_alg; /* of the cluster */
};
/* Of it the policy alone: the other sections of a ksd.conf may be there and are not looked at. As config_read. */
err_t config_policy_read(struct ksd_config **out, const struct config_text *text, struct conf_error *error);
/* 'signing' and the lists 'psk', 'trust_anchors' and 'groups'. */
err_t config_sections_read(const struct conf_node *root, struct ksd_config *config, struct conf_error *error);
extern const char *const config_root_names[];

/* Reads advertise, join, peers and the bootstrap secret of the section 'cluster', after listen and port. */
err_t config_peers_read(const struct conf_node *node, struct ksd_config *config, struct conf_error *error);
err_t config_api_read(const struct conf_node *root, struct config_api *api, struct conf_error *error);

/* Reads node.advertise, after node.listen and node.port. */
err_t config_advertise_read(const struct conf_node *node, struct ksd_config *config,
                            struct conf_error *error);
/* Derives the defaults of node.advertise and cluster.advertise, after both were read. */
err_t config_advertise_complete(const struct conf_node *cluster, struct ksd_config *config,
                                struct conf_error *error);
/* Sets member_address if node.advertise is a name other than cluster.advertise. Returns NULL, or the reason why
 * the name has no address. resolve has the contract of host_resolve. */
const char *config_advertise_resolve(struct ksd_config *config,
                                     void (*resolve)(const char *, int, struct host_addresses *));

bool config_is_fqdn(const char *text); /* a name, and no address with a slip in it */
/* One entry of the list 'groups'. sign_alg: RFC 4754 ties the hash to the curve. */
err_t config_group_read(const struct conf_node *node, enum sign_alg sign_alg, struct group_config *out,
                        struct conf_notes *notes, struct conf_error *error);
/* Its list 'policy'. */
err_t config_entries_read(const struct conf_node *group, struct group_config *out, struct conf_notes *notes,
                          struct conf_error *error);
/* Its part 'upstream'; the rest was read before. */
err_t config_upstream_read(const struct conf_node *group, const struct group_config *config,
                           struct upstream_source *out, struct conf_error *error);
/* Its part 'coop', likewise. */
err_t config_coop_read(const struct conf_node *group, const struct group_config *config,
                       struct coop_config *out, struct conf_error *error);
/* The list 'psk' into config. */
err_t config_psks_read(const struct conf_node *root, struct ksd_config *config, struct conf_error *error);
/* The list 'trust_anchors', and certificate and private_key of the group 'ike'; config_free closes them. */
err_t config_anchors_read(const struct conf_node *root, struct ksd_config *config, struct conf_error *error);
bool config_has_chains(const struct ksd_config *config); /* in any trust anchor */
err_t config_own_read(const struct conf_node *ike, struct ksd_config *config, struct conf_error *error);
#define CONFIG_CRL_KEY "trust_anchors.crl_file" /* begins every error about a CRL */
const char *config_crl_problem(err_t err);      /* explains an error of crl_index_add */
/* One small CRL issued by the anchor is stored as DER, which every cluster level supports,
 * unless its index has more marks than it has entries. */
bool config_crl_stays_der(struct bytes anchor, struct bytes crl, size_t marks);
void config_trust_close(struct ksd_config *config);
/* Of groups and anchors: letters, digits, '-', '_' and '.'. key begins the error. */
err_t config_name_check(const struct conf_node *node, const char *key, const char *name,
                        struct conf_error *error);

#endif

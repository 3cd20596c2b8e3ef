/* world.h - the state and functions that the files of a revocation run share. */
#ifndef TESTS_SIM_PRODUCT_REVOCATION_WORLD_H
#define TESTS_SIM_PRODUCT_REVOCATION_WORLD_H

#include <jansson.h>

#include "tests/sim/product/promise/health.h"
#include "tests/sim/product/revocation/keyring.h"
#include "tests/sim/product/revocation/model.h"
#include "tests/sim/product/revocation/revocation.h"

enum {
    PARTY_MAX = 16,
    KNOWN_SECRET_MAX = 128,
    KNOWN_REVISION_MAX = 128,
    CERTIFICATES_PER_SITE = 12,
    SHAPES = 3,         /* A certificate has the site's name, its address, or both. */
    FIRST_REISSUED = 9, /* From this one on, a site's certificates repeat its first ones with new keys. */
    BULK_ROWS = 3,
    NAME_TEXT_MAX = 48,
    LOOK_MS = 1000, /* between two checks */
};

enum {
    DEADLINE_MS = 120000,
    PROMPT_MS = 15000,               /* the expected time, under the conditions in prompt.c */
    NEXT_OLD_CREDENTIAL_MS = 900000, /* replaces it if a reset for an old credential has just run */
    RECEIPT_MS = 15000,              /* for an agent that has registered, or has got a new mode or ACL */
    CATCH_UP_MS = 60000,             /* for a member that is back online */
    REGISTER_MS = 3000,              /* for a router that has just started */
    REKEY_GAP_MS = 35000,            /* A rekey and its retransmissions are over. */
    RESET_BEGINS_MS = 40000,         /* A reset that was requested has begun. */
    MINORITY_MS = 12000,             /* An isolated server has begun to serve on its own. */
};

/* The state of a CA is a set of bits that only grows. The low bits are the revoked member certificates. */
enum {
    CERTIFICATES = SITES * CERTIFICATES_PER_SITE,
    CA_OLD_KEY = CERTIFICATES, /* The root has revoked this key of the first anchor's issuing CA. */
    CA_NEW_KEY,                /* likewise */
    CA_NAMESAKE,               /* likewise, for the second anchor's issuing CA */
    CA_RENEWED,                /* The first issuing CA signs its CRLs with the new key. */
};
#define CA_BIT(number) ((uint64_t)1 << (number))

enum expectation { EXPECT_NO, EXPECT_YES, EXPECT_EITHER };

struct pki_layout {
    bool two_tier;
    bool complete; /* The anchors have their intermediate CAs and CRLs from the start. */
    bool in_files; /* They are also in the ksd.conf of every server. This implies complete. */
};

struct protection {
    enum mode mode;
    unsigned networks; /* by bit */
};

/* How restores limit what the model says about a party. */
enum history {
    INTACT,
    AWAITS_RECEIPT, /* The backup predates its withdrawal, and no witness has registered yet. */
    KEPT_OUT,       /* One has. */
    DOUBTFUL,       /* The cluster may have repeated a withdrawal that applies to it. */
    UNKNOWN,        /* Likewise, and that may also have uncovered its key. */
};

struct party {
    struct world *world;
    int index, group;
    struct credential credential;

    /* The oracle's view: */
    enum standing standing;
    bool key_deleted;
    bool key_gone;                 /* Its key left the policy, perhaps with a replacement. */
    const char *cause;             /* the action that cost it its authorization */
    uint64_t lost_ms;              /* when that happened */
    uint64_t deadline_ms;          /* from then on it must hold no key in use; TIME_NEVER: none is set */
    uint64_t majority_deadline_ms; /* during a partition, for the keys of members that reach the primary */
    uint64_t replaced_ms;     /* The first KEK renewal after this time starts its deadline; 0: none does. */
    bool is_displaced;        /* Another router has registered under its identity since it last did. */
    bool awaits_reset;        /* Its credential may have ended since the latest reset. */
    uint64_t reachable_ms;    /* since when it has been authorized and able to reach the cluster */
    uint32_t informed_of;     /* parties, by bit, whose eviction it learned of before it was cut off */
    uint64_t informed_due_ms; /* From then on, being cut off does not excuse sharing a key with them. */
    uint64_t online_ms;       /* since when it has been able to reach the cluster */
    uint64_t authorized_ms, doubted_ms; /* when it last may have had access, and may have lacked it */
    bool was_withdrawn;                 /* since the health oracle last looked */
    bool has_registered;                /* since it was last authorized */
    bool known;                         /* The cluster's history includes that registration. */
    bool steady;                        /* It must lose no traffic to other steady members. */
    bool spared; /* The latest change was a removal that could have evicted it, and did not name it. */
    bool evicted_with_other;     /* The removal of its address's previous user may apply to it. */
    bool orphaned;               /* It would be authorized if its group had not been deleted. */
    uint64_t orphan_deadline_ms; /* for the keys of orphaned members, if that is later than deadline_ms */
    uint64_t second_since_ms;    /* when a certificate registered from the address of this valid key; or 0 */
    const struct known_key *accepts[TEK_TABLE_MAX], *sends, *kek;
    size_t accept_count;

    /* For receipts.c: */
    enum history history;
    unsigned witnesses;    /* parties, by bit */
    bool is_only_replaced; /* It has not been withdrawn since it was last authorized. */
    bool is_hidden;        /* Its latest loss of access left its shared key valid. */
    uint64_t unhidden_ms;  /* when it was withdrawn after such a replacement */
    bool has_held_keys;    /* at any time */
    bool predates_restore; /* It has not registered with the restored cluster yet. */
    uint64_t
        unaware_until_ms; /* The restored cluster cannot rekey it, so it may notice that only when it reports. */
    uint64_t installed_ms, registered_ms;
    uint64_t contact_ms;  /* since when it has been able to get receipts */
    uint64_t informed_ms; /* Its receipt is at least this new. */

    /* For protection.c: */
    bool has_policy;
    struct protection protection, weakest; /* now, and since the last check */
    struct protection due, attested;       /* what it must keep, and how much of that its receipt has */
    uint64_t due_ms;                       /* when due last grew */

    /* The router: */
    struct host host;
    bool closed;                         /* It is switched off for as long as it is authorized. */
    bool unused;                         /* Likewise, because the router uses a later credential. */
    const struct party *previous_lessee; /* of its address; may be NULL */
    bool isolated;                       /* It reaches only the isolated server. */
    const struct sim_server *unreached;  /* Its path to that server has failed. */
    bool straddles;                      /* It reaches both sides of a partition. */
    uint64_t offline_until_ms;
    unsigned resets_seen; /* of its group, when it last registered */
    uint32_t registrations;
};

struct group_watch {
    uint64_t busy_until_ms;       /* A reset may be in progress until then. */
    size_t newest_kek;            /* its position in the keyring, plus one */
    uint8_t kek_spi[KEK_SPI_LEN]; /* of the newest KEK, which no member may have yet */
    uint64_t kek_created_ms;
    unsigned resets;
    uint64_t reset_ms;              /* when the latest reset was committed */
    uint64_t reset_seen_ms;         /* the same for the latest one that a member has seen */
    uint64_t requested_until_ms;    /* Until then, a reset may be one that the operator asked for. */
    uint64_t rebooted_ms;           /* when all servers last lost power */
    uint64_t unknown_ms;            /* when the cluster last may have missed a registration or a withdrawal */
    uint64_t interrupted_until_ms;  /* Traffic may be lost until then. */
    uint64_t old_credential_ms;     /* when the latest reset for an old credential was committed */
    uint64_t numbered_ms;           /* when it was last created, renumbered or deleted */
    uint64_t raised_ms, lowered_ms; /* when its mode or ACL last became stronger, and weaker */
    enum expectation unconfirmed;   /* Health reports that it was restored, and has seen no receipt. */
    enum expectation left_encrypt;  /* Health reports that its mode was lowered. */
    bool gap_lifted;                /* The operator has readmitted the routers that lack a recent receipt. */
    bool keeps_old_number;          /* The operator has not reconfigured its members yet. */
};

struct ca_watch {
    uint64_t removed_ms, loaded_ms; /* when its anchor was last removed, and its CRLs last revoked more */
    uint64_t loaded, lost; /* revocations that any cluster has had, and that the latest restore lost */
    uint64_t accepted;     /* those that the operator no longer waits for */
    unsigned witnesses;  /* parties, by bit, whose receipts show the removal, or else the lost revocations */
    bool may_be_removed; /* by a receipt */
    bool is_outdated;    /* A witness has shown the lost revocations. */
};

struct world {
    struct sim *sim;
    struct model model;
    struct keyring keyring;
    struct party *parties[PARTY_MAX];
    int party_count;
    struct group_watch groups[GROUPS];
    size_t keys_before_request; /* in the keyring, when the latest request was sent */

    const char *action;    /* the latest */
    uint64_t changed_ms;   /* when a request last changed the model */
    unsigned pending;      /* requests that the model does not reflect yet */
    bool outage;           /* a partition or a loss of quorum */
    uint64_t recovered_ms; /* the end of the latest one; 0: there was none */
    bool disturbed;        /* A server has restarted, or there was an outage. */
    bool servers_expired;  /* Members with certificates cannot register. */
    struct pki_layout pki;
    uint64_t withdrawn_ms[SITES]; /* when an identity or a key of the site last lost access */
    unsigned uncertain_sites;     /* by bit: those for which a restore lost such a withdrawal */
    uint64_t restored_ms;         /* when the backup of the latest restore was taken; 0: there was none */
    bool lost_withdrawals;        /* The latest restore may have lost any. */
    struct ca_watch cas[CAS];
    uint64_t many_removed_ms;   /* the end of more removals than a receipt lists; 0: there were none */
    enum expectation gap;       /* A receipt has shown the restored cluster that it lacks some of them. */
    unsigned gap_witnesses;     /* parties, by bit */
    unsigned readiness_changes; /* of all servers, at the last check */

    /* What the operators know: */
    json_t *group_settings[GROUPS]; /* those that do not affect access */
    bool is_multicast[GROUPS];
    struct secret secrets[KNOWN_SECRET_MAX];
    unsigned secret_count;
    struct model_policy revisions[KNOWN_REVISION_MAX];
    uint64_t first_revision, revision;
    uint64_t revoked[CAS];  /* by the CA, which the cluster may not know yet */
    uint64_t outdated[CAS]; /* an earlier value of revoked */
    uint64_t downloaded;    /* the CRLs in the files of all servers together */
    unsigned issued[SITES]; /* certificates, by bit */
    char tokens[SITES][ENROL_TOKEN_TEXT_MAX];
    int token_groups[SITES];
    struct backup *backup;
    bool imported_many;
    enum expectation file_rejected[SIM_SERVER_MAX]; /* Health reports the server's ksd.conf. */

    int isolated_server; /* -1: none */
    uint64_t log_index[SIM_SERVER_MAX],
        log_offset[SIM_SERVER_MAX]; /* of the command that each applied last */
    uint64_t counted_position;      /* of the newest command that any server has applied */
};

struct backup {
    uint8_t *file;
    size_t len;
    struct model model;
    uint64_t revision;
    unsigned known; /* parties, by bit */
    uint64_t taken_ms;
    char dir[SIM_PATH_MAX], key[SIM_PATH_MAX]; /* copies of the first server's */
};

struct branch_row {
    int identity;
    struct model_branch branch;
    unsigned secret;
};

/* One request and its meaning. */
struct change {
    const char *action;
    struct rest_call call;
    void (*apply)(struct world *world, const struct change *change); /* on success; may be NULL */
    bool must_succeed;
    bool confirm;             /* The operator accepts a loss of protection. */
    const char *must_warn_of; /* an address that keeps its access; may be NULL */
    bool is_removal;          /* of a member or branch */
    bool resets[GROUPS];      /* It may reset the group even if no party loses its authorization. */
    /* The arguments of apply: */
    uint32_t items; /* by bit */
    struct model_policy values;
    struct branch_row rows[BULK_ROWS];
    size_t row_count;
    bool readmit;
    int group, identity;
    uint64_t revision;
    /* A router to install on success, if its credential has identities: */
    struct credential router;
    int router_group;
};

/* The subject of an action: a party's site and group, or those of a router that is yet to be installed. */
struct target {
    int site, group;
    struct party *party; /* may be NULL */
};

/* ---- run.c ---- */
void run_seed(struct sim *sim, const char *only);
void run_applied(struct sim_server *server, const struct command *command, const struct apply_result *result);
bool run_has_step(const char *name);
void run_for(struct world *world, uint64_t duration_ms);
void run_until_ready(struct world *world);   /* all servers but the isolated one */
void run_until_settled(struct world *world); /* Every pending deadline has passed. */
void run_join_servers(struct world *world);
void run_lose_servers(struct world *world); /* Empty machines take their places, and are not started. */
void run_isolate(struct world *world, int server);
void run_end_partition(struct world *world);
void run_prepare_server(struct sim_server *server);        /* for its next boot */
bool run_is_in_band(const struct world *world, int group); /* No member of the group has a KEK. */
bool run_has_primary(const struct world *world);
struct target run_target(struct world *world);
static inline unsigned draw(struct world *world, unsigned bound)
{
    return sim_below(world->sim, bound);
}

/* ---- oracle.c ---- */
void oracle_admit(struct party *party); /* a new one */
/* Call it after each change of the model, and as time passes. */
void oracle_update(struct world *world, const struct model *before);
void oracle_may_reset(struct world *world, int group);
void oracle_reset(struct world *world, int group); /* It was committed. */
void oracle_cleared(struct world *world, int group);
void oracle_restored(struct world *world, const struct model *before);
void oracle_saw_kek(struct party *party);
void oracle_registered(struct party *party);
void oracle_look(struct world *world);
uint64_t oracle_settled_ms(const struct world *world); /* when everything that is pending can be checked */

/* ---- prompt.c ---- */
/* An eviction starts. removed is NULL if the operator has cleared the group. */
void prompt_expect(struct world *world, int group, const struct party *removed);

/* ---- receipts.c ---- */
bool receipts_can_get(const struct party *party);
void receipts_look(struct world *world);
void receipts_note_change(struct world *world, const struct model *before);
void receipts_note_loss(struct party *party);                                 /* of its authorization */
void receipts_note_request(struct world *world, const struct change *change); /* The model reflects it. */
/* Call it when the model is that of the backup, and the standings are not yet. */
void receipts_restored(struct world *world, const struct model *before, uint64_t taken_ms);
void receipts_registered(struct party *party);
enum standing receipts_standing(const struct party *party, const struct model *model, enum standing by_model);

/* ---- receipt_limits.c ---- */
void limits_note_change(struct world *world, const struct model *before);
void limits_note_request(struct world *world, const struct change *change);
void limits_restored(struct world *world, const struct model *before);
void limits_merge(const struct party *witness);
void limits_accepted(struct world *world, int group, bool readmit);
bool limits_lacks_crl(const struct world *world, int ca);        /* It may, after a restore. */
enum expectation limits_crl_outdated(const struct world *world); /* Health reports that. */
enum standing limits_standing(const struct party *party);

/* ---- protection.c ---- */
json_t *protection_mode_json(uint64_t mode);
json_t *protection_acl_json(const struct world *world, int group, uint64_t networks);
void protection_admit(struct party *party); /* a new one */
void protection_observe(struct party *party, const struct datapath_state *state);
void protection_changed(struct world *world, const struct change *change, const struct model_policy *before);
void protection_restored(struct party *party, bool is_same_group);
void protection_merge(const struct party *witness);
void protection_look(struct world *world);

/* ---- harm.c ---- */
void harm_requested(struct world *world, int group, bool interrupts); /* The operator asks for new keys. */
void harm_holders_unknown(struct world *world);
void harm_withdrawal(struct world *world, int group); /* even if no party loses its access */
void harm_update(struct world *world, const struct model *before);
unsigned harm_steady_parties(const struct world *world); /* by bit */
/* Call it when the model reflects a change and the standings do not yet. steady is from before the request. */
void harm_check_removal(struct world *world, const struct change *change, unsigned steady);
void harm_observe(const struct party *party);
void harm_check_steady(const struct world *world);
void harm_look(struct world *world);

/* ---- status.c ---- */
void status_look(struct world *world);
void status_check_files(struct world *world); /* HEALTH_NOTICE_MS after file_rejected has changed */
void status_check_groups(struct world *world);
void status_check_credentials(struct world *world);
unsigned status_known_parties(const struct world *world); /* by bit */
void status_history_lost(struct world *world, unsigned known_parties);

/* ---- credentials.c ---- */
void credentials_registered(const struct party *party);
enum expectation credentials_second(const struct world *world, int site); /* Health names the site's key. */

/* ---- crls.c ---- */
void crls_install_files(struct world *world);

/* ---- actions.c and the files with scenarios ---- */
#define ACTION(name, weight)                                                                                 \
    bool action_##name(struct world *world, struct target target, struct change *change);
#define SCENARIO(name, weight) bool scenario_##name(struct world *world, struct target target);
#include "tests/sim/product/revocation/actions.def"
typedef bool action_fn(struct world *world, struct target target, struct change *change);
/* Returns true if the action was possible and succeeded. */
bool action_run(struct world *world, const char *name, action_fn *action, struct target target);
#define ACT(world, name, target) action_run((world), #name, action_##name, (target))
bool action_remove_identity(struct world *world, int identity, struct change *change); /* "branch remove" */
bool action_set_anchor(struct world *world, struct change *change, int ca, bool trusted);
/* Installs an unused certificate, which has the given identities unless they are 0. */
bool install_certificate(struct world *world, struct target target, unsigned identities);
void restore_cluster(struct world *world, bool recovers); /* from world->backup */
void leave_stale_credential(struct world *world, int site, int group);
void crash_server(struct world *world, struct sim_server *server); /* It restarts within seconds. */
unsigned action_new_secret(struct world *world);
struct credential action_key_credential(int site, int key_item, unsigned secret);

/* ---- change.c ---- */
const char *group_name(int group);
const char *identity_text(int identity, char out[NAME_TEXT_MAX]);
const char *item_text(int item, char out[NAME_TEXT_MAX]); /* of a key or an anchor */
bool mentions(const json_t *json, const char *text);      /* json may be NULL */
char *change_begin(struct change *change, const char *method,
                   json_t *body); /* returns the buffer for the path */
#define change_request(change, method, body, ...)                                                            \
    snprintf(change_begin((change), (method), (body)), PATH_TEXT_MAX, __VA_ARGS__)
void change_set(struct change *change, int item, uint64_t value);
json_t *change_document(const struct world *world, const struct model_policy *policy); /* with secrets */
/* These complete a change from its arguments. */
void change_policy(struct world *world, struct change *change);
void change_reversal(struct change *change, bool undo);
void change_branches(struct world *world, struct change *change, bool bulk);
/* Sends the requests at the same time, and applies those that succeed to the model, one after the other.
 * Returns how many did. */
size_t change_submit(struct world *world, struct change *changes, size_t count);

/* ---- party.c ---- */
struct party *party_add(struct world *world, const struct credential *credential, int group); /* or NULL */
void party_restart(struct party *party);
void party_stop(struct party *party);
void party_event(struct party *party, enum agent_event_kind kind); /* one without arguments */
void party_go_offline(struct party *party, uint64_t duration_ms);
bool party_is_online(const struct party *party);
bool party_is_in_service(const struct party *party);           /* It may be NULL. */
bool party_has_trusted_certificate(const struct party *party); /* It may be NULL. */
bool party_has_group_number(const struct party *party);        /* the current one */
bool party_accepts(const struct party *party, const struct known_key *key);
struct target party_target(struct party *party);
void parties_hear(struct sim_server *server, const struct endpoint *to, struct bytes datagram);
void parties_reconcile(struct world *world);
void parties_retry(struct world *world, unsigned per_mille); /* those without authorization */
void parties_exchange_traffic(struct world *world);

/* ---- pki.c ---- */
void pki_open(void);
void pki_select(struct pki_layout layout); /* for this seed */
struct credential pki_credential(int site, unsigned number);
unsigned pki_short_lived(int site); /* the number of a certificate that expires during the run */
struct x509_own *pki_member(int certificate);
struct x509_own *pki_server(int index);
struct x509_own *pki_issue_server(int index, uint64_t expires_ms);
struct x509_trust *pki_server_trust(void);
bool pki_lacks_crl(const struct credential *credential, uint64_t revoked); /* for a CA key on its path */
json_t *pki_anchor(int ca, uint64_t revoked);                              /* an entry of trust_anchors */

#endif

/* enrol.h - exchanges a one-time token for a pre-shared key (proto/ike/enrol.h), and writes the key and a
 * configuration file. The enrol_job functions print their errors.
 *
 *   enrol.c       options and the request
 *   enrol_file.c  the configuration text and the two files */
#ifndef GM_AGENT_CONFIG_ENROL_H
#define GM_AGENT_CONFIG_ENROL_H

#include <ifaddrs.h>

#include "base/text/command_options.h"
#include "gm-agent/config/config_edit.h"
#include "proto/group/policy.h"
#include "proto/ike/enrol.h"

enum {
    ENROL_CONFIG_MAX = CONFIG_TEXT_MAX,
    ENROL_PATH_MAX = 240, /* bytes with NUL */
};

struct enrol_names {
    char names[GM_LAN_MAX][GM_DEVICE_MAX];
    size_t count;
};

/* What the configuration is made of. */
struct enrol_site {
    struct addr member;
    const char *saved_path; /* The file whose other settings are kept; NULL: none. */
    bool keeps_datapath;    /* That file has a usable datapath group, so no interface is detected. */
    bool keeps_socket;      /* It has a status_socket. */
    const char *backend;
    bool gikev2;
    bool has_backend, has_protocol; /* The option was given. */
    bool is_dual_stack;      /* The router forwards IPv4 and IPv6 for its LANs. */
    const char *instance;    /* NULL: the default agent */
    char tun[GM_DEVICE_MAX]; /* empty: the default */
    char vrf[GM_DEVICE_MAX]; /* empty: none */
    char device[GM_DEVICE_MAX];  /* It has the member's address. */
    struct enrol_names wan, lan; /* With keeps_datapath, an empty list leaves the saved one unchanged. */
    char psk_path[ENROL_PATH_MAX];
    char token_id[2 * ENROL_ID_LEN + 1]; /* Not secret. It identifies the token that produced the file. */
};

struct enrol_job {
    struct host_port servers[ENROL_ASK_MAX];
    size_t server_count;
    struct enrol_token token;
    struct enrol_site site;
    const char *config_path;
    unsigned timeout_s;
    struct selector acl[POLICY_SELECTOR_MAX]; /* The group's, if the key server has sent it. */
    size_t acl_count;
    bool force, start;
    uint16_t agent_port; /* according to the existing file; 0: there is none */
    bool is_enrolled; /* The command is being repeated: this token has already produced the configuration. */
};

/* Reads the options and the saved file. Call enrol_job_close in any case. */
[[nodiscard]] bool enrol_job_init(struct enrol_job *job, const char *config_path, const char *instance,
                    const struct command_arguments *arguments);
bool enrol_names_has(const struct enrol_names *list, const char *name);
/* Ignores a name that is already listed. Returns false after printing an error if the list is full. */
[[nodiscard]] bool enrol_names_add(struct enrol_names *list, const char *name);
/* Uses the token and writes the files. If the job is_enrolled, only checks that its options match the file. */
[[nodiscard]] bool enrol_job_run(struct enrol_job *job);
/* Sets the token's sibling if the configuration's directory has another enrolled instance of this router. */
void enrol_find_sibling(struct enrol_job *job, const struct ifaddrs *addresses);
/* Wipes the token. */
void enrol_job_close(struct enrol_job *job);

/* The text of gm-agent.conf, which holds no key. E_UNSUPPORTED: the group's identity has no place in the file;
 * E_IO: the saved file cannot be read; E_FULL. */
err_t enrol_config_text(const struct enrol_site *site, const struct enrol_grant *grant,
                        char out[ENROL_CONFIG_MAX]);
/* Both files (base/file_save.h; the group quorate-gm may read them, where there is one); the configuration is
 * loaded before it takes its place, error says what is wrong with it. */
err_t enrol_install(const struct enrol_site *site, const struct enrol_grant *grant, const char *config_path,
                    struct conf_error *error);
/* Writes, loads and deletes temporary files with a placeholder key, which shows that enrol_install can
 * succeed. On success the caller closes *out. */
err_t enrol_rehearse(const struct enrol_site *site, const char *config_path, struct gm_config *out,
                     struct conf_error *error);
/* Moves the server at a position above 0 to the front. Fails unless the list has the form that enrolment writes. */
bool enrol_move_server_first(const char *config_path, size_t at);
/* True if the file was written with the site's token. */
bool enrol_is_installed(const struct enrol_site *site, const char *config_path);

#endif

/* branch_input.h - validates the JSON form of a branch, without reference to the cluster's state. */
#ifndef SERVER_REST_BRANCH_INPUT_H
#define SERVER_REST_BRANCH_INPUT_H

#include <jansson.h>

#include "storage/record_branch.h"

/* The pointers borrow from the JSON value. */
struct branch_input {
    size_t index; /* position in the request */
    struct identity identity;
    enum branch_credential credential;
    const json_t *groups; /* names */
    struct bytes site, secret;
    bool is_enrolled_entry; /* copied from the list's entry for an enrolled router without a branch row */
    bool is_policy_entry;   /* likewise, for a router that only the policy admits */
    char labels[BRANCH_LABELS_MAX + 1]; /* as in branch_record */
};

/* True for the list's entry of a router whose identity, such as a certificate subject, no branch can have. */
bool branch_input_is_read_only(const json_t *json);
/* out starts zeroed, except that identity is set if the path gave one. Returns NULL, or what is wrong. */
const char *branch_input_read(struct branch_input *out, json_t *json);

#endif

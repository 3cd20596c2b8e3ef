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
    char labels[BRANCH_LABELS_MAX + 1]; /* as in branch_record */
};

/* out starts zeroed, except that identity is set if the path gave one. Returns NULL, or what is wrong. */
const char *branch_input_read(struct branch_input *out, json_t *json);

#endif

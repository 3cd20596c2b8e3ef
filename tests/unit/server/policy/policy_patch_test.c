/* Every nested object of a policy patch follows RFC 7396. */
#include "server/policy/policy_patch.h"

#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"

/* The text has ' in place of ". */
static json_t *parse(const char *text)
{
    char *copy = strdup(text);
    for (char *c = strchr(copy, '\''); c != NULL; c = strchr(c, '\''))
        *c = '"';
    json_t *json = json_loads(copy, 0, NULL);
    free(copy);
    assert_non_null(json);
    return json;
}

#define ECDSA "{'signing': {'algorithm': 'ecdsa256'}}"
#define RSA "{'signing': {'algorithm': 'rsa', 'bits': 3072}}"
#define GROUPS                                                                                               \
    "{'groups': [{'name': 'b', 'tek': {'runway': 1, 'sid_bits': 8}, 'members': ['x']}, {'name': 'a'}]}"
#define KEY "{'psk': [{'peer': '10.0.0.1', 'keep': true, 'names': ['x']}]}"
#define ANCHOR "{'trust_anchors': [{'name': 'ca', 'certificate': 'c', 'crl': 'old'}]}"

static void a_patch_changes_only_what_it_names(void **state)
{
    static const struct {
        const char *before, *patch, *after; /* after is NULL for an error */
    } rows[] = {
        {ECDSA, "{'signing': {}}", ECDSA},
        {"{}", "{'signing': {}}", "{}"},
        {RSA, "{'signing': {'algorithm': 'rsa'}}", RSA},
        {RSA, ECDSA, ECDSA},
        {ECDSA, RSA, RSA},
        {RSA, "{'signing': {'bits': null}}", "{'signing': {'algorithm': 'rsa'}}"},
        {ECDSA, "{'signing': {'bits': 3072}}", "{'signing': {'algorithm': 'ecdsa256', 'bits': 3072}}"},
        {ECDSA, "{'signing': null}", "{'signing': {}}"},
        {ECDSA, "{'signing': 'rsa'}", NULL},
        {GROUPS, "{'groups': {'b': {'tek': {}}, 'a': {}, 'absent': null}}", GROUPS},
        {GROUPS,
         "{'groups': {'c': {'kek': {'ack': null}}, 'a': null, 'b': {'tek': {'sid_bits': null}, 'members': "
         "['y']}}}",
         "{'groups': [{'name': 'b', 'tek': {'runway': 1}, 'members': ['y']}, {'name': 'c', 'kek': {}}]}"},
        {GROUPS, "{'groups': {'a': []}}", NULL},
        {GROUPS, "{'groups': null}", NULL},
        {GROUPS, "{'node': {}}", NULL},
        {KEY, "{'psk': {'10.0.0.1/32': {}}}", KEY},
        {KEY, "{'psk': {'10.0.0.1/32': null}}", "{'psk': []}"},
        {KEY, "{'psk': {'10.0.0.1': {'secret': 's'}}}",
         "{'psk': [{'peer': '10.0.0.1', 'secret': 's', 'names': ['x']}]}"},
        {ANCHOR, "{'trust_anchors': {'ca': {}}}", ANCHOR},
        {ANCHOR, "{'trust_anchors': {'ca': {'crl': 'new'}}}",
         "{'trust_anchors': [{'name': 'ca', 'certificate': 'c', 'crl': 'new'}]}"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        json_t *document = parse(rows[i].before), *patch = parse(rows[i].patch);
        json_t *after = rows[i].after != NULL ? parse(rows[i].after) : NULL;
        err_t err = policy_patch_apply(document, patch);
        if (after != NULL ? err != E_OK || !json_equal(document, after) : err != E_RANGE)
            fail_msg("%s gave %s: %s", rows[i].patch, err_name(err), json_dumps(document, 0));
        json_decref(document);
        json_decref(patch);
        json_decref(after);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_patch_changes_only_what_it_names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

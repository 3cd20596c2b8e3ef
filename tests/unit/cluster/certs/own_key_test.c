#include "cluster/certs/own_key.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/certs/node_key.h"
#include "tests/lib/test.h"
#include "tests/unit/cluster/certs/plain_key.h"

struct fixture {
    char dir[64], node_key[96];
    uint8_t node_id[NODE_ID_LEN];
    struct own_key_place place;
    struct cert_key *key;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct secret node_key;
    strcpy(f->dir, "/tmp/own-key-test-XXXXXX");
    if (mkdtemp(f->dir) == NULL)
        return -1;
    snprintf(f->node_key, sizeof(f->node_key), "%s/node.key", f->dir);
    f->node_id[0] = 7;
    f->place = (struct own_key_place){&disk_real, &rng_system, f->dir, f->node_id, f->node_key};
    *state = f;
    err_t err = node_key_open(f->node_key, &disk_real, &rng_system, true, &node_key);
    secret_close(&node_key);
    return err == E_OK && cert_key_make(&f->key) == E_OK ? 0 : -1;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    cert_key_free(f->key);
    test_remove_tree(f->dir);
    free(f);
    return 0;
}

static struct bytes key_octets(const struct cert_key *key, uint8_t out[CERT_KEY_MAX])
{
    size_t len = 0;
    assert_ok(cert_key_encode(key, out, &len));
    return (struct bytes){out, len};
}

static void assert_same_key(const struct cert_key *a, const struct cert_key *b)
{
    uint8_t first[CERT_KEY_MAX], second[CERT_KEY_MAX];
    assert_true(bytes_equal(key_octets(a, first), key_octets(b, second)));
}

static err_t load(const struct own_key_place *place, bool *sealed)
{
    struct cert_key *key = NULL;
    err_t err = own_key_load(place, "k", &key, sealed);
    cert_key_free(key);
    return err;
}

static void a_sealed_key_opens_again(void **state)
{
    struct fixture *f = *state;
    struct cert_key *again;
    bool sealed = false;
    assert_ok(own_key_store(&f->place, "k", f->key));
    assert_ok(own_key_load(&f->place, "k", &again, &sealed));
    assert_true(sealed);
    assert_same_key(f->key, again);
    cert_key_free(again);
}

static void the_file_does_not_hold_the_key(void **state)
{
    struct fixture *f = *state;
    char path[DISK_PATH_MAX];
    uint8_t *data, plain[CERT_KEY_MAX];
    size_t len;
    assert_ok(own_key_store(&f->place, "k", f->key));
    assert_ok(disk_path(path, f->dir, "k"));
    assert_ok(disk_read(path, CERT_FILE_MAX, &data, &len));
    struct bytes key = key_octets(f->key, plain);
    for (size_t at = 0; at + 16 <= key.len; at++)
        assert_null(memmem(data, len, key.data + at, 16));
    free(data);
}

static void a_key_in_clear_is_read_as_well(void **state)
{
    struct fixture *f = *state;
    struct cert_key *again;
    bool sealed = true;
    store_plain_key(f->key, f->dir, "k");
    assert_ok(own_key_load(&f->place, "k", &again, &sealed));
    assert_false(sealed);
    assert_same_key(f->key, again);
    cert_key_free(again);
}

static void it_opens_for_no_other_node_and_with_no_other_node_key(void **state)
{
    struct fixture *f = *state;
    uint8_t other_id[NODE_ID_LEN] = {8};
    bool sealed;
    struct secret key;
    struct own_key_place place = f->place;
    assert_err(load(&place, &sealed), E_NOT_FOUND);
    assert_ok(own_key_store(&place, "k", f->key));
    place.node_id = other_id;
    assert_err(load(&place, &sealed), E_BAD_KEY);
    place.node_id = f->node_id;
    assert_ok(load(&place, &sealed));
    assert_int_equal(unlink(f->node_key), 0);
    assert_err(load(&place, &sealed), E_NOT_FOUND);
    assert_err(own_key_store(&place, "k", f->key), E_NOT_FOUND);
    assert_ok(node_key_open(f->node_key, &disk_real, &rng_system, true, &key));
    secret_close(&key);
    assert_err(load(&place, &sealed), E_BAD_KEY);
}

static void a_damaged_file_is_refused_at_every_octet_and_length(void **state)
{
    struct fixture *f = *state;
    char path[DISK_PATH_MAX];
    uint8_t *data;
    size_t len;
    bool sealed;
    assert_ok(own_key_store(&f->place, "k", f->key));
    assert_ok(disk_path(path, f->dir, "k"));
    assert_ok(disk_read(path, CERT_FILE_MAX, &data, &len));
    for (size_t at = 0; at < len; at++) {
        data[at] ^= 1;
        assert_ok(disk_replace(&disk_real, f->dir, "k", (struct bytes){data, len}));
        assert_err(load(&f->place, &sealed), E_BAD_KEY);
        data[at] ^= 1;
        assert_ok(disk_replace(&disk_real, f->dir, "k", (struct bytes){data, at}));
        assert_err(load(&f->place, &sealed), E_BAD_KEY);
    }
    free(data);
}

#define KEY(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        KEY(a_sealed_key_opens_again),
        KEY(the_file_does_not_hold_the_key),
        KEY(a_key_in_clear_is_read_as_well),
        KEY(it_opens_for_no_other_node_and_with_no_other_node_key),
        KEY(a_damaged_file_is_refused_at_every_octet_and_length),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* saved_forms_test.c - ksd -t over every form in which people, Windows and office programs save the example of the distribution, keys, tokens,
 * certificates and lists: it means the same, or the message names the cause. */
#include "cluster/join/join.h"
#include "server/config/config.h"
#include "tests/lib/forms_scene.h"

/* ---- what a configuration says ---- */

static bool same_anchors(const struct ksd_config *a, const struct ksd_config *b)
{
    for (size_t i = 0; i < a->anchor_count && i < b->anchor_count; i++)
        if (!bytes_equal(a->anchors[i].record.cert, b->anchors[i].record.cert) ||
            !bytes_equal(a->anchors[i].record.crl, b->anchors[i].record.crl))
            return false;
    return a->anchor_count == b->anchor_count;
}

static bool same_own(const struct ksd_config *a, const struct ksd_config *b)
{
    return (a->own == NULL) == (b->own == NULL) &&
           (a->own == NULL || bytes_equal(x509_own_cert(a->own, 0), x509_own_cert(b->own, 0)));
}

/* All that is no pointer, and what the lists hold. */
static bool same_config(const struct ksd_config *a, const struct ksd_config *b)
{
    if (a->psk_count != b->psk_count || a->group_count != b->group_count || !same_anchors(a, b) ||
        !same_own(a, b))
        return false;
    for (size_t i = 0; i < a->psk_count; i++)
        if (memcmp(&a->psks[i], &b->psks[i], sizeof(*a->psks)) != 0)
            return false;
    for (size_t i = 0; i < a->group_count; i++)
        if (memcmp(&a->groups[i], &b->groups[i], sizeof(*a->groups)) != 0)
            return false;
    for (size_t i = 0; i < a->group_count; i++)
        if (memcmp(&a->upstreams[i], &b->upstreams[i], sizeof(*a->upstreams)) != 0 ||
            !coop_config_equal(&a->coops[i], &b->coops[i]))
            return false;
    struct ksd_config x = *a, y = *b;
    x.psks = y.psks = NULL;
    x.anchors = y.anchors = NULL;
    x.own = y.own = NULL;
    x.groups = y.groups = NULL;
    x.upstreams = y.upstreams = NULL;
    x.coops = y.coops = NULL;
    memset(&x.notes, 0, sizeof(x.notes));
    memset(&y.notes, 0, sizeof(y.notes));
    return memcmp(&x, &y, sizeof(x)) == 0;
}

/* ---- one form ---- */

static struct ksd_config *clean; /* as the first form reads */

static void judge(struct scene *s, const char *what, const struct saved_form *form)
{
    struct ksd_config *config = NULL;
    struct conf_error error = {0};
    char *words[] = {(char *)(uintptr_t)"ksd", (char *)(uintptr_t)"-c", s->conf, (char *)(uintptr_t)"-t",
                     NULL};
    struct program_run run = program_run(words);
    err_t err = config_read(&config, s->conf, &error);
    if (strcmp(form->name, "clean") == 0) {
        config_free(clean);
        clean = config;
    }
    judge_run(s, what, form, &run, err == E_OK && run.code == 0 && same_config(config, clean));
    if (config != clean)
        config_free(config);
    program_run_close(&run);
}

static void the_example_in_every_form(void **state)
{
    struct scene *s = *state;
    char text[TEXT_MAX], copy[TEXT_MAX];
    read_example("ksd.conf", text, sizeof(text));
    write_at(s->piece, bytes_of_text("a long random secret for network 14\n"));
    snprintf(copy, sizeof(copy), "%s", filled(text, "/etc/quorate/psk-14", s->piece));
    judge_all(s, "ksd.conf", s->conf, copy, SAVED_CONF, judge);
}

/* more: of the group node; rest: behind it. FILE stands for the file whose form is tried. */
static void judge_file(struct scene *s, const char *what, const char *more, const char *rest,
                       const char *text, enum saved_use use)
{
    char conf[2048];
    snprintf(conf, sizeof(conf), "node = { listen = \"10.1.11.2\"; data_dir = \"%s\"; %s };\n%s\n", s->dir,
             more, rest);
    write_at(s->conf, bytes_of_text(filled(conf, "FILE", s->piece)));
    judge_all(s, what, s->piece, text, use, judge);
}

static void make_token(char out[JOIN_TOKEN_TEXT_MAX + 1])
{
    struct join_token token = {0};
    struct cert_key *key = NULL;
    struct cert *authority = NULL;
    static const uint8_t cluster_id[CLUSTER_ID_LEN] = {0xc1};
    assert_ok(cert_key_make(&key));
    assert_ok(cert_make_ca(key, cluster_id, &rng_system, 1700000000, 3650, &authority));
    assert_ok(join_token_make(&token, authority, &rng_system));
    join_token_format(&token, out);
    strcat(out, "\n");
    join_token_close(&token);
    cert_free(authority);
    cert_key_free(key);
}

static void keys_and_tokens_in_every_form(void **state)
{
    struct scene *s = *state;
    char token[JOIN_TOKEN_TEXT_MAX + 1];
    make_token(token);
    judge_file(s, "a pre-shared key", "", "psk = ( { peer = \"10.1.13.2\"; secret_file = \"FILE\"; } );",
               "a long random secret\n", SAVED_PSK);
    judge_file(s, "a node key", "node_key_file = \"FILE\";", "",
               "000102030405060708090a0b0c0d0e0f101112131415161718191A1B1C1D1E1F\n", SAVED_WORD);
    judge_file(s, "a backup key", "backup_key_file = \"FILE\";", "", "another long random secret\n",
               SAVED_WORD);
    judge_file(s, "a token", "",
               "cluster = { listen = \"10.1.11.2\"; join = \"10.1.12.2\"; token_file = \"FILE\"; };", token,
               SAVED_WORD);
}

static void certificates_and_lists_in_every_form(void **state)
{
    struct scene *s = *state;
    char other[96], conf[512], both[sizeof(ca_pem) + sizeof(crl_pem)];
    snprintf(other, sizeof(other), "%s/other", s->dir);
    snprintf(both, sizeof(both), "%s%s", ca_pem, crl_pem);
    judge_file(s, "an authority", "", "trust_anchors = ( { name = \"ca\"; file = \"FILE\"; } );", ca_pem,
               SAVED_PEM);
    judge_file(s, "an authority with its list", "",
               "trust_anchors = ( { name = \"ca\"; file = \"FILE\"; } );", both, SAVED_PEM);
    write_at(other, bytes_of_text(ca_pem));
    snprintf(conf, sizeof(conf),
             "trust_anchors = ( { name = \"ca\"; file = \"%s\"; crl_file = \"FILE\"; } );", other);
    judge_file(s, "a revocation list", "", conf, crl_pem, SAVED_PEM);
    write_at(other, bytes_of_text(key_pem));
    snprintf(conf, sizeof(conf), "ike = { certificate = \"FILE\"; private_key = \"%s\"; };", other);
    judge_file(s, "a certificate", "", conf, ks_pem, SAVED_PEM);
    write_at(other, bytes_of_text(ks_pem));
    snprintf(conf, sizeof(conf), "ike = { certificate = \"%s\"; private_key = \"FILE\"; };", other);
    judge_file(s, "a private key", "", conf, key_pem, SAVED_PEM);
}

static void all_are_counted(void **state)
{
    struct scene *s = *state;
    config_free(clean);
    print_message("%u forms: %u mean the same, %u have their cause named\n", s->forms, s->same,
                  s->forms - s->same);
    assert_true(s->forms > 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_example_in_every_form),
        cmocka_unit_test(keys_and_tokens_in_every_form),
        cmocka_unit_test(certificates_and_lists_in_every_form),
        cmocka_unit_test(all_are_counted),
    };
    return cmocka_run_group_tests(tests, scene_open, scene_close);
}

/* saved_forms_test.c - gm-agent -t over every form in which people, Windows and office programs save the example of the distribution, its key,
 * certificates and lists: it means the same, or the message names the cause. */
#include "gm-agent/config/config.h"
#include "tests/lib/forms_scene.h"

static struct gm_config clean; /* as the first form reads */

static bool same_config(const struct gm_config *a, const struct gm_config *b)
{
    struct gm_config x = *a, y = *b;
    bool same = (a->own == NULL) == (b->own == NULL) &&
                x509_trust_count(a->trust) == x509_trust_count(b->trust) &&
                (a->own == NULL || bytes_equal(x509_own_cert(a->own, 0), x509_own_cert(b->own, 0)));
    x.own = y.own = NULL;
    x.trust = y.trust = NULL;
    memset(&x.notes, 0, sizeof(x.notes));
    memset(&y.notes, 0, sizeof(y.notes));
    return same && memcmp(&x, &y, sizeof(x)) == 0;
}

static void judge(struct scene *s, const char *what, const struct saved_form *form)
{
    static struct gm_config config;
    struct conf_error error = {0};
    char *words[] = {(char *)(uintptr_t)"gm-agent", (char *)(uintptr_t)"-c", s->conf, (char *)(uintptr_t)"-t",
                     NULL};
    struct program_run run = program_run(words);
    err_t err = gm_config_load(&config, s->conf, &error);
    if (strcmp(form->name, "clean") == 0) {
        gm_config_close(&clean);
        clean = config;
    }
    judge_run(s, what, form, &run, err == E_OK && run.code == 0 && same_config(&config, &clean));
    if (strcmp(form->name, "clean") != 0)
        gm_config_close(&config);
    program_run_close(&run);
}

static void the_example_in_every_form(void **state)
{
    struct scene *s = *state;
    char text[TEXT_MAX];
    read_example("gm-agent.conf", text, sizeof(text));
    judge_all(s, "gm-agent.conf", s->conf, text, SAVED_CONF, judge);
}

/* FILE stands for the file whose form is tried. */
static void judge_file(struct scene *s, const char *what, const char *credentials, const char *text,
                       enum saved_use use)
{
    char conf[2048];
    snprintf(conf, sizeof(conf),
             "group = { name = \"G1\"; identity = 3333; };\nservers = ( \"10.1.11.2\" );\nlocal = { address "
             "= \"10.1.13.2\"; };\n"
             "datapath = { backend = \"none\"; };\n%s\n",
             credentials);
    write_at(s->conf, bytes_of_text(filled(conf, "FILE", s->piece)));
    judge_all(s, what, s->piece, text, use, judge);
}

static void credentials_in_every_form(void **state)
{
    struct scene *s = *state;
    char ca_file[96], cert_file[96], key_file[96], conf[1024], both[sizeof(ca_pem) + sizeof(crl_pem)];
    snprintf(ca_file, sizeof(ca_file), "%s/ca", s->dir);
    snprintf(cert_file, sizeof(cert_file), "%s/cert", s->dir);
    snprintf(key_file, sizeof(key_file), "%s/key", s->dir);
    snprintf(both, sizeof(both), "%s%s", ca_pem, crl_pem);
    write_at(ca_file, bytes_of_text(ca_pem));
    write_at(cert_file, bytes_of_text(ks_pem));
    write_at(key_file, bytes_of_text(key_pem));
    judge_file(s, "a pre-shared key", "psk_file = \"FILE\";", "a long random secret\n", SAVED_PSK);
    snprintf(conf, sizeof(conf), "certificate = \"%s\"; private_key = \"%s\"; trust_anchors = \"FILE\";",
             cert_file, key_file);
    judge_file(s, "an authority", conf, ca_pem, SAVED_PEM);
    judge_file(s, "an authority with its list", conf, both, SAVED_PEM);
    snprintf(conf, sizeof(conf),
             "certificate = \"%s\"; private_key = \"%s\"; trust_anchors = [ \"%s\", \"FILE\" ];", cert_file,
             key_file, ca_file);
    judge_file(s, "a revocation list", conf, crl_pem, SAVED_PEM);
    snprintf(conf, sizeof(conf), "certificate = \"FILE\"; private_key = \"%s\"; trust_anchors = \"%s\";",
             key_file, ca_file);
    judge_file(s, "a certificate", conf, ks_pem, SAVED_PEM);
    snprintf(conf, sizeof(conf), "certificate = \"%s\"; private_key = \"FILE\"; trust_anchors = \"%s\";",
             cert_file, ca_file);
    judge_file(s, "a private key", conf, key_pem, SAVED_PEM);
}

/* It was taken without a word, and revoked nobody. */
static void the_list_of_a_strange_authority_is_told(void **state)
{
    struct scene *s = *state;
    struct pki_cert stranger;
    struct saved_form form = {"of a stranger", "cannot tell which CA the CRL of CN=stranger applies to", {0}};
    static uint8_t der[PKI_CRL_MAX];
    pki_make_ca(&stranger, NULL, "stranger");
    form.file = pki_make_crl(&stranger, NULL, PKI_DAY_S, der);
    write_at(s->piece, form.file);
    char conf[1024], at[3][96];
    const char *const names[] = {"cert", "key", "ca"};
    for (size_t i = 0; i < 3; i++)
        snprintf(at[i], sizeof(at[i]), "%s/%s", s->dir, names[i]);
    snprintf(conf, sizeof(conf),
             "group = { name = \"G1\"; identity = 3333; }; servers = ( \"10.1.11.2\" ); local = { address = "
             "\"10.1.13.2\"; }; "
             "datapath = { backend = \"none\"; }; certificate = \"%s\"; private_key = \"%s\"; trust_anchors "
             "= [ \"%s\", \"%s\" ];",
             at[0], at[1], at[2], s->piece);
    write_at(s->conf, bytes_of_text(conf));
    judge(s, "a revocation list", &form);
    pki_close(&stranger);
}

static void all_are_counted(void **state)
{
    struct scene *s = *state;
    gm_config_close(&clean);
    print_message("%u forms: %u mean the same, %u have their cause named\n", s->forms, s->same,
                  s->forms - s->same);
    assert_true(s->forms > 150);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_example_in_every_form),
        cmocka_unit_test(credentials_in_every_form),
        cmocka_unit_test(the_list_of_a_strange_authority_is_told),
        cmocka_unit_test(all_are_counted),
    };
    return cmocka_run_group_tests(tests, scene_open, scene_close);
}

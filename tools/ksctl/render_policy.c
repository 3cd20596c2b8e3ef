/* render_policy.c - 'show crypto gdoi ks policy', '... ks rekey'. */
#include <string.h>

#include "tools/ksctl/ksctl.h"

const char *transform_text(const char *word, char out[TRANSFORM_TEXT_MAX])
{
    char bits[4] = "", mode[8] = "";
    bool sized = sscanf(word, "aes%3[0-9]-%7s", bits, mode) == 2 && strcmp(bits, "128") != 0;
    if (strncmp(mode, "sha", 3) == 0)
        snprintf(out, TRANSFORM_TEXT_MAX, "esp-%s%saes esp-%s-hmac", sized ? bits : "", sized ? "-" : "",
                 strcmp(mode, "sha1") == 0 ? "sha" : mode);
    else if (strcmp(mode, "gcm16") == 0)
        snprintf(out, TRANSFORM_TEXT_MAX, "esp-gcm%s%s", sized ? " " : "", sized ? bits : "");
    else
        snprintf(out, TRANSFORM_TEXT_MAX, "%s", word);
    return out;
}

const char *transport_text(const json_t *group)
{
    return strcmp(text_at(group, "transport"), "multicast") == 0 ? "Multicast" : "Unicast";
}

long long life_left(const json_t *tek)
{
    long long life = (long long)number_at(tek, "lifetime_s");
    long long left = (long long)(number_at(tek, "remaining_s") - number_at(tek, "begins_in_s"));
    return left < life ? left : life;
}

long long tek_replay_window_ms(const json_t *entry, const json_t *tek)
{
    return (long long)(is_there(tek, "replay") ? number_at(tek, "replay.window_ms") : number_at(entry, "group.config.replay.window_ms"));
}

/* "    label              : value             label               : value" as routers have it. */
static void put_pair(FILE *out, const char *left, const char *left_value, const char *right,
                     long long right_value)
{
    fprintf(out, "    %-19s: %-14s%-22s: %lld\n", left, left_value, right, right_value);
}

static void put_numbers(FILE *out, const char *left, long long left_value, const char *right,
                        long long right_value)
{
    char text[24];
    snprintf(text, sizeof(text), "%lld", left_value);
    put_pair(out, left, text, right, right_value);
}

static void put_renewal(FILE *out, const json_t *key)
{
    fprintf(out, "    time to rekey (sec): ");
    if (is_there(key, "renewal_in_s"))
        fprintf(out, "%lld\n", (long long)number_at(key, "renewal_in_s"));
    else
        fprintf(out, "n/a\n");
}

static void put_signing(FILE *out, const json_t *signing)
{
    long long bits = number_at(signing, "bits");
    bool is_rsa = strcmp(text_at(signing, "algorithm"), "rsa") == 0;
    put_pair(out, "sig hash algorithm", "enabled", "sig key length", number_at(signing, "public_octets"));
    fprintf(out, "    %-19s: %lld\n", "sig size", is_rsa ? bits / 8 : 2 * ((bits + 7) / 8)); /* r and s, RFC 4754 */
    fprintf(out, "    %-19s: signing_key_%lld\n", "sig key name", (long long)number_at(signing, "version"));
}

static void put_kek(FILE *out, const json_t *policy)
{
    const json_t *kek = value_at(policy, "kek");
    bool is_aes = strncmp(text_at(kek, "cipher"), "aes", 3) == 0;
    fprintf(out, "  KEK POLICY (transport type : %s)\n", transport_text(policy));
    fprintf(out, "    spi : %s\n", text_at(kek, "spi"));
    fprintf(out, "    %-19s: %-14s%-22s: %s\n", "management alg", "disabled", "encrypt alg", is_aes ? "AES" : "3DES");
    put_numbers(out, "crypto iv length", number_at(kek, "iv_octets"), "key size", number_at(kek, "cipher_key_octets"));
    put_numbers(out, "orig life(sec)", number_at(kek, "lifetime_s"), "remaining life(sec)",
                number_at(kek, "remaining_s"));
    put_renewal(out, kek);
    if (is_there(policy, "signing"))
        put_signing(out, value_at(policy, "signing"));
    if (is_there(policy, "rekey_address"))
        fprintf(out, "    %-19s: %s\n", "multicast address", text_at(policy, "rekey_address"));
    fprintf(out, "    %-19s: %s\n", "acknowledgement", strcmp(text_at(kek, "ack"), "none") == 0 ? "none" : "RFC8263");
    fputc('\n', out);
}

static void put_tek(FILE *out, const json_t *entry, const json_t *tek)
{
    char transform[TRANSFORM_TEXT_MAX];
    long long life = number_at(tek, "lifetime_s"), left = life_left(tek);
    fprintf(out, "  TEK POLICY (encaps : ENCAPS_TUNNEL)\n");
    fprintf(out, "    %-19s: %s\n", "spi", text_at(tek, "spi"));
    fprintf(out, "    %-19s: %s\n", "access-list", text_at(entry, "policy.group"));
    fprintf(out, "    %-19s: %s\n", "transform", transform_text(text_at(tek, "transform"), transform));
    put_numbers(out, "alg key size", number_at(tek, "cipher_key_octets"), "sig key size",
                number_at(tek, "integrity_key_octets"));
    put_numbers(out, "orig life(sec)", life, "remaining life(sec)", left);
    put_numbers(out, "tek life(sec)", life, "elapsed time(sec)", life - left);
    put_numbers(out, "override life(sec)", 0, "antireplay window size",
                (tek_replay_window_ms(entry, tek) + 999) / 1000);
    put_renewal(out, tek);
    if (number_at(tek, "begins_in_s") > 0)
        fprintf(out, "    %-19s: %lld\n", "life begins in(sec)", (long long)number_at(tek, "begins_in_s"));
    fputc('\n', out);
}

/* The group's time, by which members judge the age of a packet. */
static void put_clock(FILE *out, const json_t *group)
{
    long long ms = (long long)number_at(group, "pseudotime_ms");
    if (number_at(group, "replay_window_ms") != 0 || number_at(group, "config.replay.window_ms") != 0)
        fprintf(out, "  Replay Value %lld.%02lld secs\n\n", ms / 1000, ms % 1000 / 10);
}

static void put_head(FILE *out, const struct shown *shown, const json_t *policy)
{
    fprintf(out, "For group %s (handle: 0x%08llX) server %s (handle: 0x%08llX):\n\n", text_at(policy, "group"),
            (unsigned long long)number_at(policy, "handle"), own_address(shown, policy),
            (unsigned long long)node_handle(text_at(shown->server, "node_id")));
}

static size_t live_teks(const json_t *policy)
{
    size_t i, live = 0;
    json_t *tek;
    json_array_foreach(value_at(policy, "teks"), i, tek) live += number_at(tek, "remaining_s") > 0;
    return live;
}

void render_policy(FILE *out, const struct shown *shown)
{
    size_t i, k;
    json_t *entry, *tek;
    fputs("Key Server Policy:\n", out);
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *policy = value_at(entry, "policy");
        put_head(out, shown, policy);
        fprintf(out, "  # of teks : %zu  Seq num : %lld\n", live_teks(policy), (long long)number_at(policy, "seq"));
        if (is_there(policy, "kek"))
            put_kek(out, policy);
        json_array_foreach(value_at(policy, "teks"), k, tek) if (number_at(tek, "remaining_s") > 0)
            put_tek(out, entry, tek);
        put_clock(out, value_at(entry, "group"));
    }
}

static void put_line(FILE *out, const char *label, long long value)
{
    fprintf(out, "    %-36s: %lld\n", label, value);
}

/* Retransmissions are kept by rekey, of the last ones only. */
static void put_retransmitted(FILE *out, const json_t *entry)
{
    const json_t *rekeys = value_at(entry, "rekeys.rekeys");
    long long sum = 0;
    size_t i;
    json_t *rekey;
    json_array_foreach(rekeys, i, rekey) sum += number_at(rekey, "retransmits");
    put_line(out, "Number of Rekeys retransmitted", sum);
    if ((long long)json_array_size(rekeys) < number_at(entry, "group.rekeys_sent"))
        put_line(out, "    Counted over the last rekeys", (long long)json_array_size(rekeys));
}

void render_rekey(FILE *out, const struct shown *shown)
{
    size_t i;
    json_t *entry;
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *group = value_at(entry, "group"), *policy = value_at(entry, "policy");
        const json_t *teks = value_at(policy, "teks");
        const json_t *newest = json_array_get(teks, json_array_size(teks) - 1); /* stands last */
        fprintf(out, "%sGroup %s (%s)\n", i > 0 ? "\n" : "", text_at(group, "name"), transport_text(group));
        put_line(out, "Number of Rekeys sent", number_at(group, "rekeys_sent"));
        put_retransmitted(out, entry);
        put_line(out, "KEK rekey lifetime (sec)", number_at(group, "config.kek.lifetime_s"));
        if (is_there(policy, "kek"))
            put_line(out, "    Remaining lifetime (sec)", number_at(policy, "kek.remaining_s"));
        put_line(out, "Retransmit period", number_at(group, "config.rekey.retransmit_s"));
        put_line(out, "Number of retransmissions", number_at(group, "config.rekey.retransmit_count"));
        put_line(out, "IPSec SA 1 lifetime (sec)", number_at(group, "config.tek.lifetime_s"));
        if (newest != NULL)
            put_line(out, "    Remaining lifetime (sec)", life_left(newest));
        if (is_there(group, "rekey_address"))
            fprintf(out, "    %-36s: %s\n", "Multicast destination address", text_at(group, "rekey_address"));
    }
}

/* command_upstream.c - key servers of another cluster or make. */
#include "tools/ksctl/ksctl.h"

static void print_entry(FILE *out, const json_t *entry)
{
    fprintf(out, "    %s %s %s", text_at(entry, "action"), text_at(entry, "src"), text_at(entry, "dst"));
    if (number_at(entry, "protocol") != 0)
        fprintf(out, " protocol %lld", (long long)number_at(entry, "protocol"));
    if (number_at(entry, "src_port") != 0)
        fprintf(out, " from port %lld", (long long)number_at(entry, "src_port"));
    if (number_at(entry, "dst_port") != 0)
        fprintf(out, " to port %lld", (long long)number_at(entry, "dst_port"));
    fputc('\n', out);
}

static void print_told(FILE *out, const json_t *told)
{
    const json_t *kek = json_object_get(told, "kek"), *at;
    size_t i;
    fprintf(out, "Policy from key server %s for group %s:\n", text_at(told, "server"),
            text_at(told, "group"));
    if (json_is_object(kek))
        fprintf(out, "  KEK %s, signed by %s %lld with %s, %lld s left\n", text_at(kek, "cipher"),
                text_at(kek, "signature"), (long long)number_at(kek, "signature_bits"), text_at(kek, "hash"),
                (long long)number_at(kek, "remaining_s"));
    json_array_foreach(json_object_get(told, "teks"), i, at)
        fprintf(out, "  TEK %s, SPI %s, %lld s left\n", text_at(at, "transform"), text_at(at, "spi"),
                (long long)number_at(at, "remaining_s"));
    fprintf(out, "  ACL entries\n");
    json_array_foreach(json_object_get(told, "entries"), i, at) print_entry(out, at);
    if (json_array_size(json_object_get(told, "findings")) == 0)
        fprintf(out, "This cluster supports the whole policy.\n");
    json_array_foreach(json_object_get(told, "findings"), i, at)
        fprintf(out, "! %s\n", json_string_value(at));
}

static enum exit_code probe(struct ksctl *k, const char *argument)
{
    json_t *told, *body = json_pack("{s:s}", "server", argument);
    enum exit_code code = client_post(k->client, PATH_upstream_probe, k->words[2], body, &told);
    json_decref(body);
    if (k->json && told != NULL)
        print_json(k, told);
    else if (code == EXIT_DONE)
        print_told(k->out, told);
    json_decref(told);
    return code;
}

const struct command upstream_commands[] = {
    {"upstream probe GROUP SERVER", probe,
     "Show the policy of an external key server\n"
     "Registers with SERVER as a group member and reports unsupported settings.",
     "upstream probe G1 10.1.10.2"},
};
const size_t upstream_command_count = sizeof(upstream_commands) / sizeof(upstream_commands[0]);

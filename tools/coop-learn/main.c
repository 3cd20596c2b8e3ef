/* main.c - coop-learn: the silent peer of a key server, which writes down what it is told. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_read.h"
#include "base/sandbox.h"
#include "base/secret_path.h"
#include "base/version.h"
#include "tools/coop-learn/transcript.h"

enum { EXIT_FINE = 0, EXIT_DIFFERS = 1, EXIT_FAILED = 1, EXIT_USAGE = 2, TICK_MS = 500 };

struct options {
    struct learn_terms terms;
    struct endpoint listen;
    struct endpoint peers[LEARN_PEERS_MAX];
    const char *psk_file, *out, *note;
    uint64_t seconds;
};

static int usage(FILE *to, int code)
{
    fputs("usage: coop-learn --listen ADDRESS --peer ADDRESS --psk-file FILE --out FILE\n"
          "       coop-learn diff FILE FILE [MESSAGE]\n"
          "\n"
          "Record the decrypted COOP messages that your key server sends to a peer, or\n"
          "compare two transcripts. A transcript contains group keys: use a lab group.\n"
          "\n"
          "  --listen ADDRESS[:PORT]  local address (default port 848)\n"
          "  --peer ADDRESS           key server to record (up to 8)\n"
          "  --psk-file FILE          file that contains the IKE pre-shared key\n"
          "  --out FILE               transcript to append to\n"
          "  --note TEXT              label to store in every record\n"
          "  --begin                  initiate IKE phase 1 instead of waiting for the peer\n"
          "  --doi 1|2                DOI to use with --begin (default 2)\n"
          "  --seconds N              stop after N seconds\n"
          "  -V, --version            print the version\n"
          "\n"
          "Example: coop-learn --listen 10.0.0.9 --peer 10.0.0.1 --psk-file K --out a.jsonl\n"
          "Exit status: 0 success, 1 failure or messages differ, 2 usage error.\n",
          to);
    return code;
}

static int fail(const char *what, const char *why)
{
    fprintf(stderr, "coop-learn: %s: %s\n", what, why);
    return EXIT_FAILED;
}

static bool number(const char *text, uint64_t most, uint64_t *out)
{
    char *end;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    *out = value;
    return errno == 0 && end != text && *end == '\0' && *text != '-' && value <= most;
}

static bool take(struct options *o, int option, const char *value)
{
    uint64_t n;
    struct learn_terms *terms = &o->terms;
    switch (option) {
    case 'l':
        terms->local =
            endpoint_parse(&o->listen, value, GDOI_PORT) == E_OK ? o->listen.addr : (struct addr){0};
        return terms->local.family != 0;
    case 'p':
        if (terms->peer_count == LEARN_PEERS_MAX ||
            endpoint_parse(&o->peers[terms->peer_count], value, GDOI_PORT) != E_OK)
            return false;
        terms->peers[terms->peer_count] = o->peers[terms->peer_count].addr;
        terms->peer_count++;
        return true;
    case 'k':
        o->psk_file = value;
        return true;
    case 'o':
        o->out = value;
        return true;
    case 'n':
        o->note = value;
        return true;
    case 'b':
        return terms->begin = true;
    case 'd':
        if (!number(value, DOI_GDOI, &n) || n == 0)
            return false;
        terms->doi = (uint32_t)n;
        return true;
    case 's':
        return number(value, UINT32_MAX, &o->seconds);
    default:
        return false;
    }
}

/* One line, without its end. */
static err_t read_psk(const char *path, struct secret *out)
{
    uint8_t data[SECRET_LEN_MAX + 2];
    size_t len = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    err_t err = fd < 0 ? E_IO : file_read(fd, data, sizeof(data), &len);
    if (fd >= 0)
        close(fd);
    while (len > 0 && (data[len - 1] == '\n' || data[len - 1] == '\r'))
        len--;
    if (err == E_OK)
        err = len == 0 ? E_BAD_KEY : secret_set(out, (struct bytes){data, len});
    secret_wipe(data, sizeof(data));
    return err;
}

static int open_socket(const struct endpoint *listen)
{
    struct sockaddr_storage sa;
    socklen_t len = endpoint_to_sockaddr(listen, &sa);
    int fd = socket(sa.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&sa, len) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

static void send_to(int fd, const struct endpoint *to, struct bytes datagram)
{
    struct sockaddr_storage sa;
    socklen_t len = endpoint_to_sockaddr(to, &sa);
    if (datagram.len != 0 && sendto(fd, datagram.data, datagram.len, 0, (struct sockaddr *)&sa, len) < 0)
        fail("send", strerror(errno)); /* it is repeated */
}

static void tell(const struct options *o, const struct learn_seen *seen, uint64_t count)
{
    char who[ADDR_TEXT_MAX], suite[IKE_SUITE_TEXT_MAX];
    addr_format(&o->terms.peers[seen->peer], who);
    if (seen->established)
        printf("%s: phase 1 is up, %s, DOI %u\n", who, ike_suite_format(&seen->suite, suite), seen->doi);
    else if (seen->err != E_OK)
        printf("%s: cannot decode message %llu: %s\n", who, (unsigned long long)count, err_text(seen->err));
    else if (seen->header.exchange != EXCHANGE_MAIN && !seen->dpd)
        printf("%s: message %llu, exchange type %u, %u bytes\n", who, (unsigned long long)count,
               seen->header.exchange, seen->header.length);
    fflush(stdout);
}

static int receive(const struct options *o, struct learn *learn, int fd, FILE *out, uint64_t *count)
{
    static uint8_t data[65536];
    struct sockaddr_storage sa;
    socklen_t sa_len = sizeof(sa);
    struct learn_seen seen;
    struct bytes reply;
    char who[ADDR_TEXT_MAX];
    ssize_t len = recvfrom(fd, data, sizeof(data), 0, (struct sockaddr *)&sa, &sa_len);
    if (len <= 0)
        return EXIT_FINE; /* an old answer that nobody took */
    const struct endpoint from = endpoint_from_sockaddr((struct sockaddr *)&sa);
    err_t err = learn_datagram(learn, &from.addr, (struct bytes){data, (size_t)len},
                               clock_mono_ms(&clock_system), &seen, &reply);
    if (err != E_OK) {
        printf("%s: refused: %s\n", addr_format(&from.addr, who),
               err == E_NOT_AUTHORIZED ? "not listed with --peer" : err_text(err));
        fflush(stdout);
        return EXIT_FINE;
    }
    send_to(fd, &from, reply);
    err = transcript_write(out, &seen, &from.addr, ++*count, clock_wall_ms(&clock_system), o->note);
    tell(o, &seen, *count);
    return err == E_OK ? EXIT_FINE : fail(o->out, err_text(err));
}

static int run(const struct options *o, struct learn *learn, int fd, FILE *out)
{
    uint64_t count = 0, begun_ms = clock_mono_ms(&clock_system);
    int code = EXIT_FINE;
    while (code == EXIT_FINE &&
           (o->seconds == 0 || clock_mono_ms(&clock_system) - begun_ms < o->seconds * 1000)) {
        struct pollfd ready = {.fd = fd, .events = POLLIN};
        struct bytes datagram;
        size_t peer;
        while (learn_tick(learn, clock_mono_ms(&clock_system), &peer, &datagram))
            send_to(fd, &o->peers[peer], datagram);
        if (poll(&ready, 1, TICK_MS) > 0)
            code = receive(o, learn, fd, out, &count);
    }
    return code;
}

static int learn_all(struct options *o)
{
    struct secret psk = {0};
    struct learn *learn = NULL;
    FILE *out = NULL;
    int code = EXIT_FAILED, fd = -1;
    err_t err = read_psk(o->psk_file, &psk);
    if (err != E_OK) {
        fail(secret_path_text(o->psk_file),
             err == E_IO ? strerror(errno) : "expected one line of at most 128 bytes");
        goto done;
    }
    umask(077); /* keys stand in it */
    out = fopen(o->out, "a");
    if (out == NULL) {
        fail(o->out, strerror(errno));
        goto done;
    }
    fd = open_socket(&o->listen);
    if (fd < 0) {
        fail("cannot bind the --listen address", strerror(errno));
        goto done;
    }
    if (sandbox_enter(SANDBOX_SERVER) == E_PERMISSION)
        fprintf(stderr, "coop-learn: warning: cannot drop privileges\n");
    o->terms.psk = secret_view(&psk);
    o->terms.rng = &rng_system;
    err = learn_open(&learn, &o->terms);
    code = err == E_OK ? run(o, learn, fd, out) : fail("start", err_text(err));
done:
    learn_free(learn);
    secret_close(&psk);
    if (fd >= 0)
        close(fd);
    if (out != NULL && fclose(out) != 0)
        code = fail(o->out, strerror(errno));
    return code;
}

static int compare(int argc, char **argv)
{
    uint64_t n = 1;
    bool differs = false;
    if (argc < 2 || argc > 3 || (argc == 3 && (!number(argv[2], UINT32_MAX, &n) || n == 0)))
        return usage(stderr, EXIT_USAGE);
    FILE *a = fopen(argv[0], "r"), *b = a != NULL ? fopen(argv[1], "r") : NULL;
    int code = a == NULL   ? fail(argv[0], strerror(errno))
               : b == NULL ? fail(argv[1], strerror(errno))
                           : EXIT_FINE;
    if (code == EXIT_FINE) {
        err_t err = transcript_compare(a, b, (unsigned)n, stdout, &differs);
        code = err != E_OK ? fail("cannot find the message in both transcripts", err_text(err))
               : differs   ? EXIT_DIFFERS
                           : EXIT_FINE;
    }
    if (a != NULL)
        fclose(a);
    if (b != NULL)
        fclose(b);
    return code;
}

int main(int argc, char **argv)
{
    static const struct option names[] = {{"listen", required_argument, NULL, 'l'},
                                          {"peer", required_argument, NULL, 'p'},
                                          {"psk-file", required_argument, NULL, 'k'},
                                          {"out", required_argument, NULL, 'o'},
                                          {"note", required_argument, NULL, 'n'},
                                          {"begin", no_argument, NULL, 'b'},
                                          {"doi", required_argument, NULL, 'd'},
                                          {"seconds", required_argument, NULL, 's'},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'V'},
                                          {0}};
    struct options o = {.terms.doi = DOI_GDOI};
    int option;
    if (argc > 1 && strcmp(argv[1], "diff") == 0)
        return compare(argc - 2, argv + 2);
    while ((option = getopt_long(argc, argv, "Vh", names, NULL)) != -1) {
        if (option == 'V') {
            printf("coop-learn %s\n", version_text);
            return EXIT_FINE;
        }
        if (option == 'h')
            return usage(stdout, EXIT_FINE);
        if (!take(&o, option, optarg))
            return usage(stderr, EXIT_USAGE);
    }
    if (optind != argc || o.terms.local.family == 0 || o.terms.peer_count == 0 || o.psk_file == NULL ||
        o.out == NULL)
        return usage(stderr, EXIT_USAGE);
    if (secret_harden_process() == E_PERMISSION)
        fprintf(stderr, "coop-learn: warning: cannot lock memory; keys may be written to swap\n");
    return learn_all(&o);
}

/* backup.c - the backup key of the simulated servers, and restoring a backup. */
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/certs/node_key.h"
#include "cluster/recovery/restore.h"
#include "tests/sim/product/promise/promise.h"

/* Replaces OpenSSL's scrypt, which protects backups and would take a third of the time of all runs. */
int EVP_PBE_scrypt(const char *pass, size_t passlen, const unsigned char *salt, size_t saltlen, uint64_t N,
                   uint64_t r, uint64_t p, uint64_t maxmem, unsigned char *key, size_t keylen)
{
    (void)N, (void)r, (void)p, (void)maxmem;
    return PKCS5_PBKDF2_HMAC(pass, (int)passlen, salt, (int)saltlen, 1, EVP_sha256(), (int)keylen, key);
}

void backup_key_install(struct sim_server *s)
{
    static const char key[] = "the backup key of the simulated cluster, which is long enough";
    snprintf(s->config.backup_key_file, sizeof(s->config.backup_key_file), "%s/backup.key", s->sim->dir);
    int fd = open(s->config.backup_key_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, key, strlen(key)) < 0 || close(fd) != 0)
        abort();
}

err_t backup_restore(struct sim_server *s, struct bytes file)
{
    struct restore_options options = {.data_dir = s->dir,
                                      .node_key_file = s->key,
                                      .disk = &s->disk.ops,
                                      .rng = &s->rng,
                                      .clock = &s->clock};
    struct restore_report report;
    struct secret key = {0};
    err_t err = backup_key_open(s->config.backup_key_file, &key);
    if (err == E_OK)
        err = cluster_restore(&options, file, &key, &report);
    secret_close(&key);
    return err;
}

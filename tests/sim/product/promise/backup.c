/* backup.c - the backup key of the simulated servers, restoring a backup, and recovering a server. */
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/certs/node_key.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/recovery/recovery.h"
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

static struct restore_options options_of(struct sim_server *s)
{
    return (struct restore_options){.data_dir = s->dir,
                                    .node_key_file = s->key,
                                    .disk = &s->disk.ops,
                                    .rng = &s->rng,
                                    .clock = &s->clock};
}

err_t backup_recover(struct sim_server *s)
{
    char archive[DISK_PATH_MAX];
    const struct restore_options options = options_of(s);
    struct recovery_summary summary;
    struct restore_report report = {};
    struct recovery *recovery;
    sim_disk_close(&s->disk);
    sim_disk_init(&s->disk, s->sim);
    err_t err = recovery_open(&recovery, &options, &summary);
    if (err != E_OK)
        return err;
    err = recovery_commit(recovery, &report);
    recovery_free(recovery);
    return err == E_OK ? data_swap_finish(s->dir, (const char *const[]){s->key, NULL}, archive) : err;
}

err_t backup_restore(struct sim_server *s, struct bytes file)
{
    const struct restore_options options = options_of(s);
    struct restore_report report;
    struct secret key = {0};
    err_t err = backup_key_open(s->config.backup_key_file, &key);
    if (err == E_OK)
        err = cluster_restore(&options, file, &key, &report);
    secret_close(&key);
    return err;
}

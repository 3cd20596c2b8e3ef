/* failure.h - keeps OpenSSL's reason for an E_CRYPTO, so that the caller that logs the error can name its cause. */
#ifndef PROTO_CRYPTO_FAILURE_H
#define PROTO_CRYPTO_FAILURE_H

#include "base/err.h"

/* Empties this thread's OpenSSL error queue and returns err. Keeps the reason if err is E_CRYPTO. */
err_t crypto_failure_note(err_t err);
/* The reason that was last kept on this thread. */
const char *crypto_failure_text(void);

#endif

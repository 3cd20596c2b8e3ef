#include "proto/crypto/failure.h"

#include <openssl/err.h>
#include <stdbool.h>
#include <stdio.h>

enum { FAILURE_TEXT_MAX = 160 };

static _Thread_local char last_failure[FAILURE_TEXT_MAX];

/* The oldest error in the queue is the most specific. */
static void keep_reason(void)
{
    const char *detail = "";
    int flags = 0;
    const char *reason = ERR_reason_error_string(ERR_peek_error_data(&detail, &flags));
    bool has_detail = (flags & ERR_TXT_STRING) != 0 && detail[0] != '\0';
    snprintf(last_failure, sizeof(last_failure), "%s%s%s", reason != NULL ? reason : "error",
             has_detail ? ": " : "", has_detail ? detail : "");
}

err_t crypto_failure_note(err_t err)
{
    if (err == E_CRYPTO && ERR_peek_error() != 0)
        keep_reason();
    ERR_clear_error();
    return err;
}

const char *crypto_failure_text(void)
{
    return last_failure[0] != '\0' ? last_failure : "no reason given";
}

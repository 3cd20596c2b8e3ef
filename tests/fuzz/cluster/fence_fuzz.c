/* fence_fuzz.c - fence notices, replies and records. */
#include <stdlib.h>

#include "cluster/join/fence.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct node_record without_certificate;
    static struct fence_record record;
    struct bytes input = {data, size};
    struct fence_notice notice;
    if (fence_notice_decode(&notice, input) == E_OK &&
        fence_notice_is_authentic(&notice, &without_certificate, 1))
        abort();
    if (fence_reply_decode(input).verdict > FENCE_UNSUPPORTED)
        abort();
    if (fence_record_decode(&record, input) == E_OK &&
        (record.target_count > FENCE_TARGET_MAX || record.notice_len > FENCE_NOTICE_MAX))
        abort();
    return 0;
}

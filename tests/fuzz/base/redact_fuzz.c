/* redact_fuzz.c - redaction stays within its buffer, never lengthens the text and leaves no API token. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/redact.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = size > 0 ? strndup((const char *)data, size) : NULL;
    if (text == NULL)
        return 0;
    size_t len = strlen(text);
    redact_credentials(text);
    if (strlen(text) > len)
        abort();
    for (const char *at = strstr(text, "ksd_"); at != NULL; at = strstr(at + 1, "ksd_"))
        if (strspn(at + 4, "0123456789abcdef") >= 16)
            abort();
    free(text);
    return 0;
}

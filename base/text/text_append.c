#include "base/text/text_append.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool text_append(char *text, size_t size, const char *format, ...)
{
    const size_t len = strnlen(text, size);
    va_list args;
    va_start(args, format);
    const int added = vsnprintf(text + len, size - len, format, args);
    va_end(args);
    return added >= 0 && (size_t)added < size - len;
}

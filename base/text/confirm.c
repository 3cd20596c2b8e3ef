#include "base/text/confirm.h"

#include <string.h>
#include <strings.h>
#include <unistd.h>

enum { ANSWER_MAX = 16 };

bool confirm_is_interactive(void)
{
    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
}

bool confirm_ask(FILE *out, const char *question)
{
    char answer[ANSWER_MAX];
    fprintf(out, "%s [y/N] ", question);
    if (fflush(out) != 0 || fgets(answer, sizeof(answer), stdin) == NULL)
        return false;
    answer[strcspn(answer, "\r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

bool confirm_interruption(const char *program, const char *consequence, bool is_asked)
{
    fprintf(is_asked ? stdout : stderr, "%s: warning: %s\n", program, consequence);
    if (!is_asked || confirm_ask(stdout, "Continue?"))
        return true;
    fprintf(stderr, "%s: not confirmed; nothing was changed\n", program);
    return false;
}

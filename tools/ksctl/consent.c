#include "tools/ksctl/consent.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/confirm.h"
#include "tools/ksctl/command.h"

struct consent consent_of_options(const struct ksctl *k)
{
    return (struct consent){option_of(k, "--yes") != NULL, option_of(k, "--readmit") != NULL};
}

/* A script that captures stderr may still have a terminal as its input, and must not wait for an answer. */
bool consent_may_ask(const struct ksctl *k)
{
    const bool is_terminal = isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
    return option_of(k, "--yes") == NULL && (is_terminal || getenv("KSCTL_INTERACTIVE") != NULL);
}

bool consent_ask(const struct ksctl *k, const json_t *problem, struct consent *consent)
{
    const bool readmits = strstr(text_at(problem, "type"), ":readmission-required") != NULL;
    const bool loses = strstr(text_at(problem, "type"), ":confirmation-required") != NULL;
    bool *given = readmits ? &consent->readmit : &consent->confirm;
    if ((!readmits && !loses) || *given || !consent_may_ask(k))
        return false;
    render_strings(stderr, readmits ? "Restores access: " : "  ", value_at(problem, "effects"));
    *given = confirm_ask(stderr, readmits ? "This change restores access. Apply it?"
                                          : "This change can lose protection or traffic. Apply it?");
    return *given;
}

const char *consent_parameters(struct consent consent)
{
    if (consent.confirm)
        return consent.readmit ? "&confirm=true&readmit=true" : "&confirm=true";
    return consent.readmit ? "&readmit=true" : "";
}

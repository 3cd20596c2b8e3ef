#include "cluster/state/denial.h"

const struct denial_info *denial_info(enum denial denial)
{
    static const struct denial_info denials[] = {
        [DENIAL_NONE] = {E_OK, false, "", ""},
#define DENIAL(id, err, trace, is_credential, text) [DENIAL_##id] = {err, is_credential, trace, text},
#include "cluster/state/denial.def"
#undef DENIAL
    };
    return &denials[denial];
}

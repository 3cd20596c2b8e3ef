/* operations.c - the table of REST operations, which includes those of the daemon itself. */
#include "server/rest/operations.h"

const struct op_def *const rest_operations[] = {
#define ROUTE(...) NULL,
#define OPERATION(name, ...) &op_##name,
#include "api/routes.def"
#undef ROUTE
};

/* array.h - grows an array on the heap. The caller enforces its own bound, and frees the array. */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include <stddef.h>

#include "base/err.h"

/* Makes room for at least count elements. items and capacity are the addresses of the array's pointer and
 * of its capacity, which start as nullptr and 0. New elements are not initialized. After E_NO_MEMORY the
 * array is unchanged. The old block is not wiped, so the array must not hold secrets in the clear. */
#define ARRAY_RESERVE(items, capacity, count)                                                                \
    array_reserve((void *)(items), capacity, count, sizeof(typeof(**(items))))
err_t array_reserve(void *items, size_t *capacity, size_t count, size_t element_size);

#endif

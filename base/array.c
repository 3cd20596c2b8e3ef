#include "base/array.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr size_t CAPACITY_MIN = 8;

err_t array_reserve(void *items, size_t *capacity, size_t count, size_t element_size)
{
    if (count <= *capacity)
        return E_OK;
    const size_t wanted = MAX(2 * *capacity, MAX(count, CAPACITY_MIN));
    void *block;
    memcpy((void *)&block, items, sizeof(block)); /* The caller's pointer has another type. */
    block = reallocarray(block, wanted, element_size);
    if (block == nullptr)
        return E_NO_MEMORY;
    memcpy(items, (void *)&block, sizeof(block));
    *capacity = wanted;
    return E_OK;
}

#include "cluster/node/key_page.h"

#include <sys/mman.h>

#include "base/ignore.h"

struct wrap_key *key_page_alloc(void)
{
    void *page =
        mmap(NULL, sizeof(struct wrap_key), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        return NULL;
    IGNORE(mlock(page, sizeof(struct wrap_key)));
    IGNORE(madvise(page, sizeof(struct wrap_key), MADV_DONTDUMP));
    return page;
}

void key_page_free(struct wrap_key *wrap)
{
    if (wrap == NULL)
        return;
    secret_close(&wrap->key);
    munmap(wrap, sizeof(*wrap));
}

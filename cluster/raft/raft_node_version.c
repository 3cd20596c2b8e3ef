#include "cluster/raft/raft_node_version.h"

#include <dlfcn.h>
#include <raft.h>
#include <stdio.h>

/* CMake checks raft.pc, but the compiler may find the header of another installation. */
_Static_assert(RAFT_VERSION_NUMBER == 2201, "the key server requires exactly libraft 0.22.1");

bool raft_node_version_is_supported(char why[RAFT_VERSION_WHY_MAX])
{
    int (*version_number)(void) = (int (*)(void))dlsym(RTLD_DEFAULT, "raft_version_number");
    int loaded = version_number != NULL ? version_number() : RAFT_VERSION_NUMBER;
    if (loaded == RAFT_VERSION_NUMBER)
        return true;
    snprintf(why, RAFT_VERSION_WHY_MAX, "libraft %d.%d.%d is loaded, but exactly %d.%d.%d is required",
             loaded / 10000, loaded / 100 % 100, loaded % 100, RAFT_VERSION_MAJOR, RAFT_VERSION_MINOR,
             RAFT_VERSION_RELEASE);
    return false;
}

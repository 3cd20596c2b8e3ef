# Defines the target libraft. The driver in cluster/raft works with one version only (docs/design/decisions/0008).
set(QUORATE_RAFT_VERSION 0.22.1)

unset(RAFT_FOUND CACHE) # The library may have been replaced since the last run.
pkg_check_modules(RAFT raft)
if(NOT RAFT_FOUND)
    set(RAFT_VERSION none)
endif()
if(NOT RAFT_VERSION STREQUAL QUORATE_RAFT_VERSION)
    message(FATAL_ERROR "The key server requires exactly libraft ${QUORATE_RAFT_VERSION} (found: ${RAFT_VERSION}), because it "
                        "depends on that version's internals. On Debian, run deploy/install-deps --compile. "
                        "For other systems, see docs/reference/platforms.md.")
endif()

# All versions of the shared library have the same soname, so only a package manager can keep another one away from ksd.
set(raft_archive ${RAFT_LIBDIR}/libraft.a)
add_library(libraft INTERFACE)
target_include_directories(libraft SYSTEM INTERFACE ${RAFT_INCLUDE_DIRS})
if(QUORATE_SHARED_RAFT)
    target_link_libraries(libraft INTERFACE ${RAFT_LINK_LIBRARIES})
elseif(EXISTS ${raft_archive})
    target_link_libraries(libraft INTERFACE ${raft_archive})
else()
    message(FATAL_ERROR "${raft_archive} is missing. Install the static libraft, or configure with -DQUORATE_SHARED_RAFT=ON "
                        "and keep the shared library at version ${QUORATE_RAFT_VERSION}.")
endif()

# Defines the target libraft: the system's library if it has the required version, and otherwise one built from source.
include(${CMAKE_CURRENT_LIST_DIR}/libraft/source.cmake)

unset(RAFT_FOUND CACHE) # The library may have been replaced since the last run.
pkg_check_modules(RAFT QUIET raft)
if(NOT RAFT_FOUND)
    set(RAFT_VERSION none)
endif()

# Static linking is the default: all versions of the shared library have the same soname, so only a package manager can keep
# another one away from ksd.
add_library(libraft INTERFACE)
if(QUORATE_SHARED_RAFT)
    if(NOT RAFT_VERSION STREQUAL QUORATE_RAFT_VERSION)
        message(FATAL_ERROR "QUORATE_SHARED_RAFT requires exactly libraft ${QUORATE_RAFT_VERSION} (found: ${RAFT_VERSION}). "
                            "Turn the option off to build that version from source.")
    endif()
    target_include_directories(libraft SYSTEM INTERFACE ${RAFT_INCLUDE_DIRS})
    target_link_libraries(libraft INTERFACE ${RAFT_LINK_LIBRARIES})
elseif(RAFT_VERSION STREQUAL QUORATE_RAFT_VERSION AND EXISTS "${RAFT_LIBDIR}/libraft.a")
    target_include_directories(libraft SYSTEM INTERFACE ${RAFT_INCLUDE_DIRS})
    target_link_libraries(libraft INTERFACE ${RAFT_LIBDIR}/libraft.a)
else()
    message(STATUS "Building a static libraft ${QUORATE_RAFT_VERSION} from source (the system has: ${RAFT_VERSION})")
    add_subdirectory(${CMAKE_CURRENT_LIST_DIR}/libraft libraft)
    target_link_libraries(libraft INTERFACE raft)
endif()

quorate_library(quorate_base LINK PkgConfig::LIBCONFIG PkgConfig::CAPNG PkgConfig::SECCOMP Threads::Threads)
target_compile_options(quorate_base PRIVATE -Wconversion)

# The commit is looked up on every build; version.c is recompiled only when it has changed.
add_custom_target(quorate_commit
    COMMAND ${CMAKE_COMMAND} -D OUT=${PROJECT_BINARY_DIR}/version.c -P ${PROJECT_SOURCE_DIR}/tools/cmake/version.cmake
    BYPRODUCTS ${PROJECT_BINARY_DIR}/version.c
    COMMENT "Checking the source commit"
    VERBATIM)
add_library(quorate_version STATIC ${PROJECT_BINARY_DIR}/version.c)
target_compile_options(quorate_version PRIVATE -fno-sanitize=all) # programs without sanitizers link it too
add_dependencies(quorate_version quorate_commit)

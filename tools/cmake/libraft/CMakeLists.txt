# Builds a static libraft from its source archive, either as part of Quorate or on its own for deploy/install-libraft.
cmake_minimum_required(VERSION 4.4)
project(raft LANGUAGES C)
include(source.cmake)

set(source ${PROJECT_BINARY_DIR}/raft-${QUORATE_RAFT_VERSION})
if(NOT EXISTS ${source}/include/raft.h) # It is generated last, so an interrupted extraction is repeated.
    raft_fetch(${PROJECT_BINARY_DIR}/${raft_archive_name})
    file(ARCHIVE_EXTRACT INPUT ${PROJECT_BINARY_DIR}/${raft_archive_name} DESTINATION ${PROJECT_BINARY_DIR})
    configure_file(${source}/include/raft.h.in ${source}/include/raft.h @ONLY)
endif()

# Every build type uses the options of Debian's package, without Quorate's warnings and sanitizers.
set_directory_properties(PROPERTIES COMPILE_OPTIONS "" COMPILE_DEFINITIONS "" INCLUDE_DIRECTORIES "")
file(GLOB sources ${source}/src/*.c)
list(FILTER sources EXCLUDE REGEX "/(uv[^/]*|fixture)\\.c$") # Quorate uses neither the libuv backend nor the test fixture.
add_library(raft STATIC ${sources})
target_include_directories(raft SYSTEM INTERFACE ${source}/include)
target_compile_definitions(raft PRIVATE _GNU_SOURCE _FILE_OFFSET_BITS=64 _FORTIFY_SOURCE=2 NDEBUG)
target_compile_options(raft PRIVATE -std=c11 -O2 -g1 -fPIC -fvisibility=hidden -fstack-protector-strong -fstack-clash-protection
                       -ffile-prefix-map=${PROJECT_BINARY_DIR}=.)

if(PROJECT_IS_TOP_LEVEL)
    include(GNUInstallDirs)
    set(libdir ${CMAKE_INSTALL_FULL_LIBDIR})
    set(includedir ${CMAKE_INSTALL_FULL_INCLUDEDIR})
    set(PACKAGE_VERSION ${QUORATE_RAFT_VERSION})
    configure_file(${source}/raft.pc.in raft.pc @ONLY)
    install(TARGETS raft)
    install(FILES ${source}/include/raft.h TYPE INCLUDE)
    install(FILES ${PROJECT_BINARY_DIR}/raft.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
    install(FILES ${source}/LICENSE DESTINATION share/doc/libraft-dev RENAME copyright)
endif()

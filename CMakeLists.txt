# Quorate: one static library per floor, three binaries, tests. See docs/design/architecture.md for the arrows.
cmake_minimum_required(VERSION 3.25)
project(quorate LANGUAGES C) # The version is in base/version.h.

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

option(QUORATE_WERROR "Treat warnings as errors" OFF)
option(QUORATE_TESTS "Build the tests" ON)
option(QUORATE_AGENT_ONLY "Build only gm-agent, without the key server's libraries or the tests" OFF)
option(QUORATE_SHARED_RAFT "Link libraft dynamically; the installation must then keep it at the required version" OFF)
option(QUORATE_FUZZ "Build fuzz targets with libFuzzer (clang)" OFF)
set(QUORATE_UNITDIR "" CACHE PATH "Where systemd's units are installed; empty: /lib/systemd/system for /usr, else lib/systemd/system below the prefix")
set(QUORATE_SANITIZE "" CACHE STRING "Sanitizers, comma separated: address,undefined or thread")

add_compile_definitions(_GNU_SOURCE)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
    add_compile_definitions(_FILE_OFFSET_BITS=64)
endif()
include_directories(${PROJECT_SOURCE_DIR})
add_compile_options(-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wformat=2 -Wvla
                    -Wimplicit-fallthrough -Wpointer-arith -Wwrite-strings -Wundef
                    -fno-strict-aliasing -fstack-protector-strong)
if(QUORATE_WERROR)
    add_compile_options(-Werror)
endif()
if(QUORATE_SANITIZE)
    add_compile_options(-fsanitize=${QUORATE_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
    add_link_options(-fsanitize=${QUORATE_SANITIZE})
endif()
# Hundreds of tests are linked, and lld is several times faster than the default linker. gcc omits --as-needed
# with sanitizers, which makes every start of a program load unused libraries.
find_program(QUORATE_LLD ld.lld)
if(QUORATE_SANITIZE MATCHES "address" AND QUORATE_LLD AND NOT QUORATE_FUZZ)
    add_link_options(-fuse-ld=lld -Wl,--threads=1,--as-needed,-O0,--build-id=none)
endif()
# The tests start thousands of short-lived programs. This avoids 40% of their page faults: no relocation of the
# sanitizers' tables at start, and no leak scan of the shared UBSan runtime's data at exit.
if(QUORATE_SANITIZE MATCHES "address" AND CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_link_options(-no-pie -static-libubsan)
    add_compile_options(-fno-pie)
    # These back-end passes spend compile time on the sanitizers' checks for little gain. They affect neither checks nor warnings.
    # tests/tidy/clang_tidy.sh removes these options, which clang does not know.
    set(skipped_passes -fno-forward-propagate -fno-dse -fno-if-conversion -fno-if-conversion2 -fno-shrink-wrap -fno-cprop-registers
        -fno-move-loop-invariants -fno-compare-elim)
    # Function calls instead of inline ASan checks: faster to compile, slower to run.
    set(outlined_checks --param=asan-instrumentation-with-call-threshold=0)
endif()
if(QUORATE_FUZZ)
    add_compile_options(-fsanitize=fuzzer-no-link)
    add_link_options(-fsanitize=fuzzer-no-link)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" OR CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
    add_compile_definitions(_FORTIFY_SOURCE=2)
    add_compile_options(-fPIE)
    add_link_options(-pie -Wl,-z,relro,-z,now)
    # The protocol libraries hold both roles, and each program needs only one.
    add_compile_options(-ffunction-sections -fdata-sections)
    add_link_options(-Wl,--gc-sections)
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(LIBCONFIG REQUIRED IMPORTED_TARGET libconfig)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(MNL REQUIRED IMPORTED_TARGET libmnl)
pkg_check_modules(NFTNL REQUIRED IMPORTED_TARGET libnftnl)
pkg_check_modules(CAPNG REQUIRED IMPORTED_TARGET libcap-ng)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
# intel-ipsec-mb is optional and loaded at run time. Its header is also visible to cross compilers.
include(CheckCSourceCompiles)
check_c_source_compiles("#include <intel-ipsec-mb.h>
    #if !defined __x86_64__ || IMB_VERSION_NUM < IMB_VERSION(1, 3, 0)
    #error
    #endif
    int main(void) { return 0; }" QUORATE_HAS_IPSEC_MB)
if(QUORATE_HAS_IPSEC_MB)
    add_compile_definitions(QUORATE_IPSEC_MB)
else()
    unset(QUORATE_HAS_IPSEC_MB CACHE) # The header may be installed later.
endif()

# quorate_floor(NAME DIR... [LINK lib...] [EXCLUDE file...]): a static library of every .c in the folders.
function(quorate_floor name)
    cmake_parse_arguments(F "" "" "ROOMS;DIRS;LINK;EXCLUDE" ${ARGN})
    set(sources)
    foreach(dir IN LISTS F_ROOMS) # with all folders below
        file(GLOB_RECURSE found CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${dir}/*.c)
        list(APPEND sources ${found})
    endforeach()
    foreach(dir IN LISTS F_DIRS)
        file(GLOB found CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${dir}/*.c)
        list(APPEND sources ${found})
    endforeach()
    foreach(file IN LISTS F_EXCLUDE)
        list(REMOVE_ITEM sources ${PROJECT_SOURCE_DIR}/${file})
    endforeach()
    if(sources)
        add_library(${name} STATIC ${sources})
        target_link_libraries(${name} PUBLIC ${F_LINK})
        target_compile_options(${name} PRIVATE ${skipped_passes})
    else()
        add_library(${name} INTERFACE)
        target_link_libraries(${name} INTERFACE ${F_LINK})
    endif()
endfunction()

quorate_floor(quorate_base DIRS base base/conf base/text base/trail LINK PkgConfig::LIBCONFIG PkgConfig::CAPNG PkgConfig::SECCOMP Threads::Threads)
quorate_floor(quorate_proto_wire DIRS proto/wire LINK quorate_base)
quorate_floor(quorate_proto_crypto DIRS proto/crypto LINK quorate_proto_wire PkgConfig::CRYPTO ${CMAKE_DL_LIBS})
quorate_floor(quorate_proto_ike DIRS proto/ike LINK quorate_proto_wire quorate_proto_crypto)
quorate_floor(quorate_proto_gdoi DIRS proto/group proto/gdoi LINK quorate_proto_ike)
quorate_floor(quorate_proto_gikev2 DIRS proto/ikev2 proto/gikev2 LINK quorate_proto_gdoi)
quorate_floor(quorate_proto_coop DIRS proto/coop LINK quorate_proto_ike)
quorate_floor(quorate_gm ROOMS gm-agent EXCLUDE gm-agent/main.c
              LINK quorate_proto_gikev2 PkgConfig::UV PkgConfig::MNL PkgConfig::NFTNL PkgConfig::SYSTEMD
                   PkgConfig::JANSSON)

# The commit is looked up on every build; version.c is recompiled only when it has changed.
add_custom_target(quorate_commit
    COMMAND ${CMAKE_COMMAND} -D OUT=${PROJECT_BINARY_DIR}/version.c -P ${PROJECT_SOURCE_DIR}/tools/cmake/version.cmake
    BYPRODUCTS ${PROJECT_BINARY_DIR}/version.c
    COMMENT "Checking the source commit"
    VERBATIM)
add_library(quorate_version STATIC ${PROJECT_BINARY_DIR}/version.c)
target_compile_options(quorate_version PRIVATE -fno-sanitize=all) # programs without sanitizers link it too

include(GNUInstallDirs)

# quorate_program(NAME BINDIR|SBINDIR SOURCES file... LINK lib... MAN page... [EXAMPLE file] [UNITS name...]):
# a program and the files that are installed with it.
function(quorate_program name dir)
    cmake_parse_arguments(P "" "EXAMPLE" "SOURCES;LINK;MAN;UNITS" ${ARGN})
    add_executable(${name} ${P_SOURCES})
    target_compile_options(${name} PRIVATE ${skipped_passes} ${outlined_checks})
    target_link_libraries(${name} PRIVATE ${P_LINK} quorate_version)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
    install(TARGETS ${name} RUNTIME DESTINATION ${CMAKE_INSTALL_${dir}})
    foreach(page IN LISTS P_MAN)
        string(REGEX REPLACE ".*\\." "" section ${page})
        install(FILES docs/man/${page} DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section})
    endforeach()
    if(P_EXAMPLE)
        install(FILES deploy/config/${P_EXAMPLE} DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)
    endif()
    if(EXISTS ${PROJECT_SOURCE_DIR}/deploy/completion/${name})
        install(FILES deploy/completion/${name} DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
    endif()
    set(services ${services} ${P_UNITS} PARENT_SCOPE)
endfunction()

quorate_program(gm-agent SBINDIR SOURCES gm-agent/main.c LINK quorate_gm
                MAN gm-agent.8 gm-agent.conf.5 EXAMPLE gm-agent.conf
                UNITS gm-agent gm-agent-closed gm-agent@ gm-agent-closed@)

if(NOT QUORATE_AGENT_ONLY)
    pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl)
    include(tools/cmake/libraft.cmake)
    pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
    pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
    pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls) # under libmicrohttpd
    pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
    find_library(CSV_LIBRARY csv REQUIRED)
    pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.84)

    quorate_floor(quorate_storage DIRS storage LINK quorate_proto_gikev2 PkgConfig::LMDB)
    quorate_floor(quorate_cluster ROOMS cluster LINK quorate_storage libraft ${CMAKE_DL_LIBS} PkgConfig::UV PkgConfig::SSL PkgConfig::CRYPTO)
    quorate_floor(quorate_api DIRS api api/http api/view api/health api/handlers LINK quorate_cluster PkgConfig::MICROHTTPD PkgConfig::GNUTLS PkgConfig::JANSSON
                  PkgConfig::ZLIB)
    # The page for a browser is a part of the program.
    file(GLOB page_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/api/web/*.html ${PROJECT_SOURCE_DIR}/api/web/*.js
         ${PROJECT_SOURCE_DIR}/api/web/*.css ${PROJECT_SOURCE_DIR}/api/web/*.svg)
    add_custom_command(
        OUTPUT ${PROJECT_BINARY_DIR}/page_files.c
        COMMAND ${CMAKE_COMMAND} -D OUT=${PROJECT_BINARY_DIR}/page_files.c -D DIR=${PROJECT_SOURCE_DIR}/api/web
                -D MORE=${PROJECT_SOURCE_DIR}/docs/openapi.json -P ${PROJECT_SOURCE_DIR}/tools/cmake/embed.cmake
        DEPENDS ${page_sources} ${PROJECT_SOURCE_DIR}/docs/openapi.json ${PROJECT_SOURCE_DIR}/tools/cmake/embed.cmake
        VERBATIM)
    target_sources(quorate_api PRIVATE ${PROJECT_BINARY_DIR}/page_files.c)

    quorate_floor(quorate_server ROOMS server EXCLUDE server/main.c
                  LINK quorate_api quorate_proto_coop PkgConfig::UV PkgConfig::SYSTEMD)
    quorate_floor(quorate_ios DIRS tools/ios LINK quorate_server) # for the policy parser
    quorate_floor(quorate_hook DIRS tools/hooks EXCLUDE tools/hooks/main.c LINK quorate_base)
    quorate_floor(quorate_learn DIRS tools/coop-learn EXCLUDE tools/coop-learn/main.c LINK quorate_proto_ike PkgConfig::JANSSON)

    quorate_program(ksd SBINDIR SOURCES server/main.c LINK quorate_server
                    MAN ksd.8 ksd.conf.5 EXAMPLE ksd.conf UNITS ksd ksd-node-key)
    quorate_program(quorate-hooks SBINDIR SOURCES tools/hooks/main.c LINK quorate_hook PkgConfig::SYSTEMD
                    MAN quorate-hooks.8 EXAMPLE hooks.conf UNITS quorate-hooks)
    quorate_program(coop-learn BINDIR SOURCES tools/coop-learn/main.c LINK quorate_learn MAN coop-learn.1)
    file(GLOB ksctl_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tools/ksctl/*.c)
    quorate_program(ksctl BINDIR SOURCES ${ksctl_sources} LINK quorate_ios PkgConfig::CURL ${CSV_LIBRARY} PkgConfig::JANSSON MAN ksctl.1)

    # The manual keeps its layout, so that its links and the paths in log messages resolve.
    file(GLOB top_pages ${PROJECT_SOURCE_DIR}/*.md)
    install(FILES ${top_pages} DESTINATION ${CMAKE_INSTALL_DOCDIR})
    install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} PATTERN "generate.*" EXCLUDE PATTERN __pycache__ EXCLUDE)
    install(DIRECTORY deploy/config deploy/monitoring DESTINATION ${CMAKE_INSTALL_DOCDIR}/deploy)
endif()

foreach(floor quorate_base quorate_proto_wire quorate_proto_crypto quorate_proto_ike quorate_proto_gdoi quorate_proto_gikev2
        quorate_proto_coop)
    get_target_property(kind ${floor} TYPE)
    if(kind STREQUAL "STATIC_LIBRARY")
        target_compile_options(${floor} PRIVATE -Wconversion)
    endif()
endforeach()

install(FILES deploy/systemd/quorate.sysusers DESTINATION lib/sysusers.d RENAME quorate.conf)
# The units call what was installed with them, wherever "cmake --install --prefix" put it.
install(CODE "
    set(source \"${PROJECT_SOURCE_DIR}/deploy/systemd\")
    set(services \"${services}\")
    set(made \"${PROJECT_BINARY_DIR}/units\")
    set(units \"${QUORATE_UNITDIR}\")
    set(sbin \"${CMAKE_INSTALL_SBINDIR}\")")
install(CODE [[
    if(units STREQUAL "")
        set(units "${CMAKE_INSTALL_PREFIX}/lib/systemd/system")
        if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
            set(units "/lib/systemd/system")
        endif()
    endif()
    file(REMOVE_RECURSE "${made}")
    foreach(service IN LISTS services)
        set(name "${service}.service")
        file(READ "${source}/${name}" text)
        string(REPLACE "/usr/sbin/" "${CMAKE_INSTALL_PREFIX}/${sbin}/" text "${text}")
        file(WRITE "${made}/${name}" "${text}")
        file(INSTALL "${made}/${name}" DESTINATION "${units}"
             PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    endforeach()]])

if(QUORATE_TESTS AND NOT QUORATE_AGENT_ONLY)
    enable_testing()
    add_subdirectory(tests)
endif()

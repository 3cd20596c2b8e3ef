# Finds the external libraries. deploy/install-deps installs them on Debian and its derivatives.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(LIBCONFIG REQUIRED IMPORTED_TARGET libconfig)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto>=3.0)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(MNL REQUIRED IMPORTED_TARGET libmnl)
pkg_check_modules(NFTNL REQUIRED IMPORTED_TARGET libnftnl)
pkg_check_modules(CAPNG REQUIRED IMPORTED_TARGET libcap-ng)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp)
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

if(NOT QUORATE_AGENT_ONLY)
    pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl)
    pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
    pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
    pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls) # under libmicrohttpd
    pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
    find_library(CSV_LIBRARY csv REQUIRED)
    pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85) # for CURLOPT_PROTOCOLS_STR
    include(${CMAKE_CURRENT_LIST_DIR}/libraft.cmake)
endif()

# The language standard, warnings and hardening options of every target.
if(NOT (CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 16) AND
   NOT (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 22))
    message(FATAL_ERROR "Quorate requires GCC 16 or Clang 22, but ${CMAKE_C_COMPILER} is version ${CMAKE_C_COMPILER_VERSION}. "
                        "Select a newer compiler, on Debian with PATH=$(deploy/toolchain), and run CMake again with --fresh.")
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

add_compile_definitions(_GNU_SOURCE)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
    add_compile_definitions(_FILE_OFFSET_BITS=64)
    # On armhf, Debian's GCC 16 defaults to a 64-bit time_t, but the libraries of Debian 12 use 32 bits.
    cmake_host_system_information(RESULT codename QUERY DISTRIB_VERSION_CODENAME)
    if(codename STREQUAL "bookworm")
        add_compile_options(-U_TIME_BITS)
    endif()
endif()
include_directories(${PROJECT_SOURCE_DIR})
add_compile_options(-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wformat=2 -Wvla
                    -Wimplicit-fallthrough -Wpointer-arith -Wwrite-strings -Wundef
                    -fno-strict-aliasing -fstack-protector-strong -fstrict-flex-arrays=3)
if(QUORATE_WERROR)
    add_compile_options(-Werror)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" OR CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
    add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3) # dpkg-buildflags sets level 2.
    add_compile_options(-fPIE)
    add_link_options(-pie -Wl,-z,relro,-z,now,--build-id)
    # The protocol libraries hold both roles, and each program needs only one.
    add_compile_options(-ffunction-sections -fdata-sections)
    add_link_options(-Wl,--gc-sections)
endif()

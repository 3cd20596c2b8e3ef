# Sanitizer and fuzzer instrumentation. Targets opt in to the tuning options in skipped_passes and outlined_checks.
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

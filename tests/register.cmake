# Registers tests with CTest, which schedules all of them.

# The simulators, the virtual machines and every program that is not under test come from one optimized build.
# A build with sanitizers uses the check preset for that, and keeps it up to date.
set(optimized_targets ksd ksctl gm-agent quorate-hooks coop-learn sim_fast keys_sim upstream_sim rollback_sim agent_crowd gdoi_load ios_member)
if(QUORATE_SANITIZE AND NOT QUORATE_FUZZ)
    set(optimized ${PROJECT_SOURCE_DIR}/build/check)
    set(optimized_only EXCLUDE_FROM_ALL)
    add_custom_target(optimized ALL bash -c [[. deploy/lib/build.sh && build_preset "$@"]] - check ${optimized_targets}
                      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} COMMENT "Updating the optimized programs in build/check" VERBATIM)
else()
    set(optimized ${PROJECT_BINARY_DIR})
endif()

# quorate_test(CATEGORY NAME [BACKGROUND] [NICE number] [LIMIT_S seconds] [RUNNER script] COMMAND target-or-program argument...)
#
# The category is a label, and tests/run prints its CPU time. A BACKGROUND test does not depend on real time, so it starts early and runs at
# low priority on the CPU time that the others leave. tests/run sets the number of slots for each kind.
function(quorate_test category name)
    cmake_parse_arguments(PARSE_ARGV 2 ARG BACKGROUND "NICE;LIMIT_S;RUNNER" COMMAND)
    list(POP_FRONT ARG_COMMAND program)
    if(program IN_LIST optimized_targets)
        set(program ${optimized}/tests/${program})
    elseif(TARGET ${program})
        set(program $<TARGET_FILE:${program}>)
    endif()
    set(properties RESOURCE_GROUPS foreground:1)
    if(ARG_BACKGROUND)
        set(ARG_NICE 10)
        set(properties RESOURCE_GROUPS background:1 COST 1000)
    endif()
    add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/lib/run_test.sh ${PROJECT_BINARY_DIR}/test-logs ${category} ${name}
             "${ARG_NICE}" "${ARG_LIMIT_S}" -- ${ARG_RUNNER} ${program} ${ARG_COMMAND})
    set_tests_properties(${name} PROPERTIES LABELS ${category} SKIP_RETURN_CODE 77 ${properties})
endfunction()

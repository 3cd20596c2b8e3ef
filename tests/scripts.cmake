# The tests that run the real programs: tests/e2e, tests/interop, tests/vm and tests/long. Each is named by its path and labelled "script".

function(script_test category name programs)
    quorate_test(${category} ${name} ${ARGN})
    set_property(TEST ${name} APPEND PROPERTY LABELS script)
    set_tests_properties(${name} PROPERTIES WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} ENVIRONMENT "QUORATE_BIN=${programs};QUORATE_BUILD=${optimized}")
    # The lab and the manual's commands must work with the installed jq. The others use that of tests/lib/fast_jq.sh if it exists.
    if(NOT name MATCHES "/(lab|workflow|guides|documents)\\.sh$")
        set_tests_properties(${name} PROPERTIES ENVIRONMENT_MODIFICATION PATH=path_list_prepend:${PROJECT_SOURCE_DIR}/build/trixie-jq/bin)
    endif()
endfunction()

# Registers every script in a directory.
function(script_tests directory programs)
    file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${directory}/*.sh)
    foreach(script IN LISTS scripts)
        set(options "")
        if(script MATCHES "/(revocation|reference_network|health|large_crl|request_limits|mistakes|router_symptoms|path_check|live_wan)\\.sh$") # They check documented deadlines.
            set(options NICE -10)
        elseif(script MATCHES "/(package|container)\\.sh$") # They mostly compile.
            set(options NICE 3)
        elseif(script MATCHES "/services\\.sh$") # It runs in a virtual machine.
            set(options BACKGROUND)
        endif()
        script_test(${directory} ${script} ${programs} ${options} COMMAND ${PROJECT_SOURCE_DIR}/${script})
        set_tests_properties(${script} PROPERTIES COST 100 ${ARGN})
    endforeach()
endfunction()

# The programs under test in each directory of tests/e2e. They come from this build, and the others from the optimized build.
set(tested_by_agent gm-agent)
set(tested_by_api ksd ksctl quorate-hooks)
set(tested_by_cluster ksd)
set(tested_by_keys ksd)
set(tested_by_packaging "")
set(tested_by_ui ksd)
set(tested_by_upgrade ksd gm-agent)

file(GLOB subjects CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/e2e e2e/[a-z]*)
foreach(subject IN LISTS subjects)
    if(NOT DEFINED tested_by_${subject})
        message(FATAL_ERROR "tests/e2e/${subject} would not run. Move it into a subject's directory, or add the subject to tests/scripts.cmake.")
    endif()
    set(mix ${optimized})
    if(QUORATE_SANITIZE AND tested_by_${subject})
        set(mix ${PROJECT_BINARY_DIR}/e2e/${subject})
        file(MAKE_DIRECTORY ${mix}/bin)
        file(CREATE_LINK ${optimized}/tests ${mix}/tests SYMBOLIC)
        foreach(program ksd ksctl gm-agent quorate-hooks coop-learn)
            set(origin ${optimized})
            if(program IN_LIST tested_by_${subject})
                set(origin ${PROJECT_BINARY_DIR})
            endif()
            file(CREATE_LINK ${origin}/bin/${program} ${mix}/bin/${program} SYMBOLIC)
        endforeach()
    endif()
    script_tests(e2e/${subject} ${mix}/bin)
endforeach()
script_tests(interop ${PROJECT_BINARY_DIR}/bin)
script_tests(long ${PROJECT_BINARY_DIR}/bin RUN_SERIAL ON COST -1)
script_test(tsan tests/tsan.sh "" COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tsan.sh)
if(NOT QUORATE_SANITIZE)
    script_test(parsers tests/parsers.sh "" BACKGROUND COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/parsers.sh)
    set_tests_properties(tests/parsers.sh PROPERTIES COST 3000)
endif()

# The longest scripts start first, so that a run does not end with one of them alone.
set_tests_properties(tests/tsan.sh tests/e2e/cluster/reference_network.sh tests/e2e/keys/operator.sh tests/e2e/keys/revocation.sh
                     tests/e2e/packaging/container.sh tests/e2e/packaging/package.sh tests/e2e/packaging/services.sh tests/e2e/ui/health.sh
                     tests/e2e/packaging/lifecycle.sh tests/e2e/api/mistakes.sh tests/e2e/api/router_symptoms.sh
                     tests/e2e/api/router_procedure.sh PROPERTIES COST 3000)

# The first suite that needs an initramfs builds it for the others. The fixture removes those of the previous run.
set(images ${PROJECT_BINARY_DIR}/vm-images)
add_test(NAME vm_images COMMAND rm -rf ${images})
set_tests_properties(vm_images PROPERTIES FIXTURES_SETUP vm_images LABELS script)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS vm/suites.txt)
file(STRINGS vm/suites.txt rows REGEX "^[^#]")
foreach(row IN LISTS rows)
    separate_arguments(row)
    list(POP_FRONT row suite tier)
    set(options BACKGROUND)
    if(suite STREQUAL "cores.sh") # A machine with two CPUs runs in real time.
        set(options NICE -10)
    endif()
    script_test(vm tests/vm/guest/${suite} "" ${options} COMMAND env QUORATE_VM_IMAGES=${images} tests/vm/run.sh ${suite})
    set_tests_properties(tests/vm/guest/${suite} PROPERTIES FIXTURES_REQUIRED vm_images COST 2000)
    set_property(TEST tests/vm/guest/${suite} APPEND PROPERTY LABELS ${tier})
endforeach()

# Functions that define the product's libraries and programs.

# quorate_library(NAME [DIRS dir...] LINK library...): a static library of the C files in and below the directories, except main.c.
# The default is the current directory.
function(quorate_library name)
    cmake_parse_arguments(ARG "" "" "DIRS;LINK" ${ARGN})
    set(patterns *.c)
    if(ARG_DIRS)
        list(TRANSFORM ARG_DIRS APPEND /*.c OUTPUT_VARIABLE patterns)
    endif()
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${patterns})
    list(FILTER sources EXCLUDE REGEX "/main\\.c$")
    add_library(${name} STATIC ${sources})
    target_link_libraries(${name} PUBLIC ${ARG_LINK})
    target_compile_options(${name} PRIVATE ${skipped_passes})
    set_target_properties(${name} PROPERTIES ARCHIVE_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
endfunction()

# quorate_program(NAME BINDIR|SBINDIR SOURCES file... LINK library...): a program that is built in bin/ and installed.
function(quorate_program name destination)
    cmake_parse_arguments(ARG "" "" "SOURCES;LINK" ${ARGN})
    add_executable(${name} ${ARG_SOURCES})
    target_compile_options(${name} PRIVATE ${skipped_passes} ${outlined_checks})
    target_link_libraries(${name} PRIVATE ${ARG_LINK} quorate_version)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
    install(TARGETS ${name} RUNTIME DESTINATION ${CMAKE_INSTALL_${destination}})
endfunction()

# cmake -D OUT=FILE -P version.cmake writes the definition for base/version.h, touching FILE only if it changes.
# Without OUT it prints the commit. The first of these sources that has a commit is used:
#   1. the environment variable QUORATE_COMMIT
#   2. commit.txt, which "git archive" fills in
#   3. git
#   4. HEAD and the references in .git, for builds without git, such as the container image
cmake_minimum_required(VERSION 4.4)
get_filename_component(source "${CMAKE_CURRENT_LIST_DIR}/../.." ABSOLUTE)
set(git "${source}/.git")

set(commit "$ENV{QUORATE_COMMIT}")
if(NOT commit MATCHES "^[0-9A-Za-z.+_-]*$")
    message(FATAL_ERROR "QUORATE_COMMIT is \"${commit}\"; expected a commit ID")
endif()
if(commit STREQUAL "")
    file(STRINGS "${CMAKE_CURRENT_LIST_DIR}/commit.txt" commit REGEX "^[0-9a-f]+$")
endif()
if(commit STREQUAL "" AND EXISTS "${git}")
    execute_process(COMMAND git --git-dir "${git}" rev-parse --quiet --verify HEAD
                    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(commit STREQUAL "" AND EXISTS "${git}/HEAD")
    file(STRINGS "${git}/HEAD" commit)
    if(commit MATCHES "^ref: (.+)")
        set(ref "${CMAKE_MATCH_1}")
        if(EXISTS "${git}/${ref}")
            file(STRINGS "${git}/${ref}" commit)
        elseif(EXISTS "${git}/packed-refs")
            file(STRINGS "${git}/packed-refs" commit REGEX " ${ref}$")
        endif()
    endif()
    string(REGEX MATCH "^[0-9a-f]+" commit "${commit}")
endif()
if(commit STREQUAL "")
    set(commit unknown)
elseif(commit MATCHES "^[0-9a-f]+$")
    string(SUBSTRING "${commit}" 0 12 commit)
endif()

if(DEFINED OUT)
    file(CONFIGURE OUTPUT "${OUT}" @ONLY CONTENT [[
#include "base/version.h"

const char version_text[] = QUORATE_VERSION " (commit @commit@)";
]])
else()
    execute_process(COMMAND "${CMAKE_COMMAND}" -E echo "${commit}")
endif()

# Compiles through ccache if it is installed and can write its cache. The settings let clones in different directories share objects.
if(QUORATE_CCACHE AND NOT CMAKE_C_COMPILER_LAUNCHER)
    execute_process(COMMAND ccache ${CMAKE_C_COMPILER} -c -xc ${PROJECT_SOURCE_DIR}/base/version.h -o ${PROJECT_BINARY_DIR}/CMakeFiles/ccache.o
                    RESULT_VARIABLE ccache_status OUTPUT_QUIET ERROR_QUIET)
    if(ccache_status EQUAL 0)
        set(CMAKE_C_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 ccache)
    else()
        message(STATUS "Compiling without ccache, which is missing or cannot write its cache")
    endif()
endif()

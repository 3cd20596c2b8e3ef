quorate_library(quorate_api LINK quorate_cluster quorate_web PkgConfig::MICROHTTPD PkgConfig::GNUTLS PkgConfig::JANSSON PkgConfig::ZLIB)

# The web UI and the OpenAPI document are embedded in ksd.
file(GLOB page_sources CONFIGURE_DEPENDS web/*.html web/*.js web/*.css web/*.svg)
add_custom_command(
    OUTPUT ${PROJECT_BINARY_DIR}/page_files.c
    COMMAND ${CMAKE_COMMAND} -D OUT=${PROJECT_BINARY_DIR}/page_files.c -D DIR=${PROJECT_SOURCE_DIR}/api/web
            -D MORE=${PROJECT_SOURCE_DIR}/docs/openapi.json -P ${PROJECT_SOURCE_DIR}/tools/cmake/embed.cmake
    DEPENDS ${page_sources} ${PROJECT_SOURCE_DIR}/docs/openapi.json ${PROJECT_SOURCE_DIR}/tools/cmake/embed.cmake
    VERBATIM)
add_library(quorate_web STATIC ${PROJECT_BINARY_DIR}/page_files.c)
target_compile_options(quorate_web PRIVATE -fno-sanitize=all) # It is only data, and programs without sanitizers link it too.

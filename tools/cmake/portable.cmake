# QUORATE_PORTABLE: links in the libraries whose versions differ between distributions, and checks what the agent still needs from the host.
find_library(LIBCONFIG_ARCHIVE libconfig.a REQUIRED)
find_library(JANSSON_ARCHIVE libjansson.a REQUIRED)
find_library(UV_ARCHIVE NAMES libuv_a.a libuv.a REQUIRED)
foreach(name LIBCONFIG JANSSON UV)
    set_target_properties(PkgConfig::${name} PROPERTIES INTERFACE_LINK_LIBRARIES ${${name}_ARCHIVE})
endforeach()

add_custom_target(check_portable ALL
    COMMAND ${PROJECT_SOURCE_DIR}/deploy/portable/check-binary $<TARGET_FILE:gm-agent>
    COMMENT "Checking the libraries and symbol versions that gm-agent needs"
    VERBATIM)

quorate_library(quorate_gm LINK quorate_proto_gikev2 PkgConfig::UV PkgConfig::MNL PkgConfig::NFTNL PkgConfig::JANSSON)
quorate_program(gm-agent SBINDIR SOURCES main.c LINK quorate_gm)

if(QUORATE_SMALL_AGENT)
    get_target_property(control_sources quorate_gm SOURCES)
    list(FILTER control_sources EXCLUDE REGEX "/gm-agent/datapath/(packet|user)/")
    set_source_files_properties(${control_sources} PROPERTIES COMPILE_OPTIONS -Os)
endif()

quorate_library(quorate_ios DIRS ios LINK quorate_server) # The importer uses the server's policy parser.
file(GLOB ksctl_sources CONFIGURE_DEPENDS ksctl/*.c)
quorate_program(ksctl BINDIR SOURCES ${ksctl_sources} LINK quorate_ios PkgConfig::CURL ${CSV_LIBRARY} PkgConfig::JANSSON)

quorate_library(quorate_hook DIRS hooks LINK quorate_base)
quorate_program(quorate-hooks SBINDIR SOURCES hooks/main.c LINK quorate_hook)

quorate_library(quorate_learn DIRS coop-learn LINK quorate_proto_ike PkgConfig::JANSSON)
quorate_program(coop-learn BINDIR SOURCES coop-learn/main.c LINK quorate_learn)

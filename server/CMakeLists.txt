quorate_library(quorate_server LINK quorate_api quorate_proto_coop PkgConfig::UV)
quorate_program(ksd SBINDIR SOURCES main.c LINK quorate_server)
